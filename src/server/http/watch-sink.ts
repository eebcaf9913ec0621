/** Writes a watch to its connection, as server-sent events (WHATWG HTML, section 9.2) or as lines of JSON. */
import { formatETag } from '../../api/etag.ts';
import type { OutgoingBody } from '../../api/schemas.ts';
import { asBuffer } from '../../base/bytes.ts';
import type { Change } from '../../core/kv/changes.ts';
import { bytesFlushed } from '../../network/sockets/write-progress.ts';
import type { WatchEnd, WatchSink } from '../service/watch/watcher.ts';
import { asText } from './parse/utf8.ts';
import type { ResponseStream } from './server/response-stream.ts';
import type { Exchange } from './server/exchange.ts';
import { oneLineJson } from './json-line.ts';

/** An event with data is `head`, the data in JSON, and `tail`. */
export interface WatchStreamFormat {
  /** An `end` has no cursor. */
  readonly head: (event: string, cursor: string | undefined) => string;
  readonly tail: string;
  readonly withoutData: (event: string, cursor: string) => string;
}

export const asEvents: WatchStreamFormat = {
  head: (event, cursor) => `${cursor === undefined ? '' : `id: ${cursor}\n`}event: ${event}\ndata: `,
  tail: '\n\n',
  // An EventSource drops an event that has no data.
  withoutData: (event, cursor) => `id: ${cursor}\nevent: ${event}\ndata: {}\n\n`,
};

export const asLines: WatchStreamFormat = {
  // Neither an event's name nor a cursor needs escaping.
  head: (event, cursor) => `{"event":"${event}",${cursor === undefined ? '' : `"cursor":"${cursor}",`}"data":`,
  tail: '}\n',
  withoutData: (event, cursor) => `${JSON.stringify({ event, cursor })}\n`,
};

/** A value of this size is held once for all connections that are sending it. */
export const sharedValueBytesMin = 4096;

interface BodyUse {
  readonly body: Buffer;
  readonly release: () => void;
}

/** The encoded puts that a node's connections have not flushed yet. */
export class SharedBodies {
  readonly #bodies = new Map<string, { readonly body: Buffer; users: number }>();
  /** Outlasts a flush for as long as the change is in memory, for watchers that get it one after another. */
  readonly #byChange = new WeakMap<Change, Buffer>();

  readonly #texts = new WeakMap<Change, string>();

  /** A small change, which each connection copies. */
  text(change: Change, partition: number): string {
    let text = this.#texts.get(change);
    if (text === undefined) this.#texts.set(change, (text = changeInJson(change, partition)));
    return text;
  }

  /** A key's version identifies its value, so live events, catch-up reads and listings all find the same body. */
  use(put: Change, partition: number): BodyUse {
    const name = `${partition} ${put.generation} ${put.revision} ${asBuffer(put.key).toString('latin1')}`;
    const shared = this.#bodies.get(name) ?? {
      body: this.#byChange.get(put) ?? Buffer.from(changeInJson(put, partition)),
      users: 0,
    };
    this.#byChange.set(put, shared.body);
    this.#bodies.set(name, shared);
    shared.users += 1;
    const release = (): void => {
      shared.users -= 1;
      if (shared.users === 0) this.#bodies.delete(name);
    };
    return { body: shared.body, release };
  }
}

export interface SinkOptions {
  readonly exchange: Exchange;
  readonly stream: ResponseStream;
  readonly format: WatchStreamFormat;
  readonly bodies: SharedBodies;
  readonly problemOf: (end: WatchEnd) => object;
}

export function sinkOf({ exchange, stream, format, bodies, problemOf }: SinkOptions): WatchSink {
  const { response } = exchange.node;
  const { socket } = exchange.connection;
  const unflushed = new Set<BodyUse>();
  const release = (use: BodyUse): void => {
    if (unflushed.delete(use)) use.release();
  };
  exchange.connection.whenClosed(() => unflushed.forEach(release));
  /** Returns the text that is still to be sent. */
  const append = (text: string, change: Change, partition: number): string => {
    if (change.type !== 'put' || change.value.length < sharedValueBytesMin)
      return text + bodies.text(change, partition);
    const use = bodies.use(change, partition);
    unflushed.add(use);
    stream.send(text);
    response.write(use.body, () => release(use));
    return '';
  };
  return {
    event: (change, partition, cursor) => {
      if (stream.gone) return;
      exchange.usage.delivered([change]);
      stream.send(append(format.head(change.type, cursor), change, partition) + format.tail);
    },
    transaction: (parts, cursor, { isBacklog }) => {
      if (stream.gone) return;
      let text = `${format.head('transaction', cursor)}{"changes":[`;
      let separator = '';
      for (const { partition, changes } of parts) {
        exchange.usage.delivered(changes);
        for (const change of changes) {
          text = `${append(`${text}${separator}{"event":"${change.type}","data":`, change, partition)}}`;
          separator = ',';
        }
      }
      stream.send(`${text}]${isBacklog ? ',"backlog":true' : ''}}${format.tail}`);
    },
    bookmark: (cursor) => stream.send(format.withoutData('bookmark', cursor)),
    synced: (cursor) => stream.send(format.withoutData('synced', cursor)),
    end: (end) => stream.end(format.head('end', undefined) + oneLineJson(problemOf(end)) + format.tail),
    // An ended response still holds the bytes that the client has not read.
    queuedBytes: () => (socket.destroyed ? 0 : response.writableLength),
    drained: () => stream.drained(),
    connection: {
      sharedBodies: () => (socket.destroyed ? [] : Array.from(unflushed, ({ body }) => body)),
      sentBytes: () => bytesFlushed(socket),
      abort: () => void socket.destroy(),
    },
  };
}

type ChangeData = Extract<OutgoingBody<'watchLine'>['data'], { readonly etag: string }>;

function changeInJson(change: Change, partition: number): string {
  const { generation, revision } = change;
  const key = asText(change.key);
  const value = change.type === 'put' ? asText(change.value) : undefined;
  const contentType = change.type === 'put' && change.contentType !== '' ? change.contentType : undefined;
  const data: ChangeData = {
    key: key.text,
    keyBase64: key.base64,
    value: value?.text,
    valueBase64: value?.base64,
    contentType,
    revision,
    etag: formatETag(generation, revision),
    partition,
  };
  return oneLineJson(data);
}
