/** Changes as they happen: server-sent events (WHATWG HTML, section 9.2), or the same as lines of JSON. */
import { formatETag } from '../../api/etag.ts';
import { problem } from '../../api/errors.ts';
import type { WatchEnd, WatchSink } from '../../service/watch/watcher.ts';
import type { WatchOutcome } from '../../service/watch/hub.ts';
import type { Refusal } from '../../service/refusal.ts';
import type { Change } from '../../kv/changes.ts';
import type { AnswerStream } from '../server/answer-stream.ts';
import type { Exchange } from '../server/exchange.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { FrontContext } from '../front-context.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { plainContext } from '../parse/key-options.ts';
import { splitTarget } from '../parse/target.ts';
import { asText } from '../parse/utf8.ts';
import { parseWatch } from '../parse/watch-query.ts';
import { eventStream, ndjson, refuse } from '../watch-resume.ts';
import type { Route } from './route.ts';

export const watchRoute: Route = {
  path: '/v1/watch',
  access: 'token',
  operation: 'watch',
  methods: ['GET'],
  answer: answerWatch,
};

export const watchCursorRoute: Route = {
  path: '/v1/watch/cursor',
  access: 'token',
  operation: 'watch',
  methods: ['GET'],
  answer: answerCursor,
};

/** Returns the first bookmark of a watch that would start now. */
async function answerCursor({ kv, config }: FrontContext, exchange: Exchange): Promise<void> {
  const { headers, url = '' } = exchange.request;
  const call = parseWatch({ headers, query: splitTarget(url).query }, config.limits);
  if (call.type === 'failure') return exchange.problem(call);
  const { target, from, timeoutMs } = call;
  if (from !== undefined) {
    return exchange.problem(failure('invalid_request', 'This route returns a new cursor. To resume, use /v1/watch.'));
  }
  if (call.initial) {
    return exchange.problem(
      failure('invalid_request', 'This route returns only a cursor. For initial, use /v1/watch.'),
    );
  }
  const begin = (): WatchSink => ({
    bookmark: (cursor) => exchange.json(200, { cursor }),
    end: (end) => exchange.problem(failureOf(end)),
    event: () => undefined,
    synced: () => undefined,
    queuedBytes: () => 0,
    drained: () => Promise.resolve(),
  });
  const outcome = await kv.watch({ target, from, begin, cursorOnly: true }, plainContext(exchange, timeoutMs));
  if (outcome.type !== 'watching') exchange.problem(refusalOf(outcome));
}

async function answerWatch(context: FrontContext, exchange: Exchange): Promise<void> {
  const { kv, config } = context;
  const { headers, url = '' } = exchange.request;
  const call = parseWatch({ headers, query: splitTarget(url).query }, config.limits);
  if (call.type === 'failure') return exchange.problem(call);
  const format = headers.accept?.includes(ndjson) === true ? asLine : asEvent;
  const { target, from, initial, timeoutMs } = call;
  const { connection } = exchange;
  // What comes behind it on the connection would wait for its end.
  connection.closing = true;
  const begin = (): WatchSink => {
    const type = format === asLine ? ndjson : eventStream;
    // Proxies are not to gather it, nor to keep it.
    const stream = exchange.stream([
      'Content-Type',
      type,
      'Cache-Control',
      'no-store',
      'X-Accel-Buffering',
      'no',
      'Vary',
      'Accept',
    ]);
    exchange.detach();
    // Its client knows that it has begun, whatever comes first and when.
    exchange.node.response.flushHeaders();
    if (format === asEvent) stream.send(`retry: ${retryMs}\n\n`);
    return sinkOf(stream, format, exchange.requestId());
  };
  const outcome = await kv.watch({ target, from, initial, begin }, plainContext(exchange, timeoutMs));
  if (outcome.type !== 'watching') return refuse(context, exchange, refusalOf(outcome));
  connection.whenClosed(outcome.close);
}

/** So long a browser waits before it comes back. */
const retryMs = 500;

function refusalOf(outcome: Exclude<WatchOutcome, { type: 'watching' }> | Refusal): Failure {
  switch (outcome.type) {
    case 'too_old':
      return expired(outcome.detail);
    case 'refused':
      return refusalFailure(outcome);
    case 'bad_cursor':
      return failure('invalid_request', `Invalid cursor: ${outcome.detail}.`);
    case 'too_many':
      return failure('overloaded', `${outcome.detail}.`, { headers: ['Retry-After', '1'] });
    case 'failed':
      return outcomeFailure(outcome.outcome, 'read', '');
  }
}

function expired(detail: string): Failure {
  return failure(
    'cursor_expired',
    `The changes after this cursor are no longer available: ${detail}. ` +
      'Discard your copy and watch with initial=true, or take a new cursor (GET /v1/watch/cursor), read the keys, ' +
      'then watch from that cursor.',
  );
}

/** One thing that is told; without a cursor for what is no place to go on from. */
type Format = (event: string, cursor: string | undefined, data: object | undefined) => string;

const asEvent: Format = (event, cursor, data) => {
  const id = cursor === undefined ? '' : `id: ${cursor}\n`;
  // An event without data is not told to anybody.
  return `${id}event: ${event}\ndata: ${JSON.stringify(data ?? {})}\n\n`;
};

const asLine: Format = (event, cursor, data) => `${JSON.stringify({ event, cursor, data })}\n`;

function sinkOf(stream: AnswerStream, format: Format, requestId: string): WatchSink {
  return {
    event: (change, partition, cursor) => stream.send(format(change.type, cursor, changeInJson(change, partition))),
    bookmark: (cursor) => stream.send(format('bookmark', cursor, undefined)),
    synced: (cursor) => stream.send(format('synced', cursor, undefined)),
    end: (end) => stream.end(format('end', undefined, problem({ ...failureOf(end), requestId }))),
    queuedBytes: () => stream.queuedBytes,
    drained: () => stream.drained(),
  };
}

function changeInJson(change: Change, partition: number): object {
  const { incarnation, revision } = change;
  const key = asText(change.key);
  const value = change.type === 'put' ? asText(change.value) : undefined;
  const contentType = change.type === 'put' && change.contentType !== '' ? change.contentType : undefined;
  return {
    key: key.text,
    keyBase64: key.base64,
    value: value?.text,
    valueBase64: value?.base64,
    contentType,
    revision,
    etag: formatETag(incarnation, revision),
    partition,
  };
}

function failureOf(end: WatchEnd): Failure {
  switch (end.type) {
    case 'too_old':
    case 'refused':
    case 'failed':
      return refusalOf(end);
    case 'no_contact':
      return failure('no_leader', `${end.detail}. Resume on another node.`);
    case 'shutting_down':
      return failure('shutting_down', 'This node is shutting down. Resume on another node.');
  }
}
