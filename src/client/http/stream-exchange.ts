/** One request to one node whose answer comes bit by bit, for as long as it may take: lines, read no faster than they are taken. */
import type { Agent, ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http';
import {
  Attempt,
  beginRequest,
  reasonOf,
  type HttpAnswer,
  type HttpFailure,
  type HttpRequest,
} from './http-exchange.ts';
import { clientLimits } from '../limits.ts';

export interface LineStream {
  readonly type: 'stream';
  readonly status: 200;
  /** Names in lower case. */
  readonly headers: IncomingHttpHeaders;
  /** Without their ends; what comes behind the last end is no line. Once it is left, the connection is closed. */
  readonly lines: AsyncGenerator<string, void, undefined>;
  /** The body as it arrives, in place of `lines`. It breaks off after `silenceMs` without data. */
  readonly chunks: (silenceMs: number) => AsyncGenerator<Buffer, void, undefined>;
  /** Why it broke off, for a person, where it was not the node that ended it. */
  readonly broken: () => string | undefined;
  /** Closes the connection without reading `lines`. */
  readonly close: () => void;
}

/**
 * Never rejects. `request.timeoutMs` is for the answer's head; an answer other than 200 comes whole. Once `signal` is aborted the connection is closed.
 *
 * Each has a connection of its own: one that is kept would be taken from the calls for days.
 */
export function openLines(
  request: HttpRequest,
  agent: Agent,
  signal: AbortSignal,
): Promise<LineStream | HttpAnswer | HttpFailure> {
  return new Promise((resolve) => {
    const outgoing = beginRequest(request, agent);
    const attempt = new Attempt(outgoing, request);
    const stop = (): void => void outgoing.destroy(new Error('request canceled'));
    signal.addEventListener('abort', stop, { once: true });
    outgoing.on('close', () => {
      attempt.end();
      signal.removeEventListener('abort', stop);
    });
    outgoing.on('error', (error) => resolve(attempt.failure(error)));
    outgoing.on('response', (incoming) => {
      const { statusCode: status = 0, headers } = incoming;
      // A break is met by whoever reads; between two reads nobody listens for it.
      incoming.on('error', () => undefined);
      if (status === 200) {
        attempt.end();
        const reader = new LineReader(outgoing, incoming);
        return resolve({
          type: 'stream',
          status,
          headers,
          lines: reader.lines(),
          chunks: (silenceMs) => reader.chunks(silenceMs),
          broken: () => reader.broken,
          close: stop,
        });
      }
      gather(incoming).then(
        (body) => resolve({ type: 'answer', status, headers, body }),
        (error: unknown) => resolve(attempt.failure(error as Error)),
      );
    });
    if (signal.aborted) stop();
    outgoing.end();
  });
}

async function gather(incoming: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of incoming as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > clientLimits.problemBytesMax) throw new Error('error response too large');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

const lineEnd = 0x0a;

class LineReader {
  readonly #outgoing: ClientRequest;
  readonly #incoming: IncomingMessage;
  broken: string | undefined;

  constructor(outgoing: ClientRequest, incoming: IncomingMessage) {
    this.#outgoing = outgoing;
    this.#incoming = incoming;
  }

  async *lines(): AsyncGenerator<string, void, undefined> {
    const chunks = this.#incoming[Symbol.asyncIterator]() as AsyncIterator<Buffer, undefined>;
    // Kept apart until the line is whole: joined at every chunk, a long one would be copied again and again.
    let begun: Buffer[] = [];
    let begunBytes = 0;
    try {
      while (begunBytes <= clientLimits.watchLineBytesMax) {
        const chunk = await this.#next(chunks, clientLimits.watchSilenceMs);
        if (chunk === undefined) return;
        let from = 0;
        for (let end = chunk.indexOf(lineEnd); end !== -1; end = chunk.indexOf(lineEnd, from)) {
          const line = Buffer.concat([...begun, chunk.subarray(from, end)]);
          [begun, begunBytes, from] = [[], 0, end + 1];
          yield line.toString();
        }
        begun.push(chunk.subarray(from));
        begunBytes += chunk.length - from;
      }
      this.broken = 'response line too long';
    } finally {
      this.#outgoing.destroy();
    }
  }

  async *chunks(silenceMs: number): AsyncGenerator<Buffer, void, undefined> {
    const chunks = this.#incoming[Symbol.asyncIterator]() as AsyncIterator<Buffer, undefined>;
    try {
      for (let chunk; (chunk = await this.#next(chunks, silenceMs)) !== undefined;) yield chunk;
    } finally {
      this.#outgoing.destroy();
    }
  }

  /** Undefined at the end. The time runs only while somebody waits: whoever takes long over an event does not make the node silent. */
  async #next(chunks: AsyncIterator<Buffer, undefined>, silenceMs: number): Promise<Buffer | undefined> {
    const silence = new Error(`no data received for ${silenceMs} ms`);
    const timer = setTimeout(() => this.#incoming.destroy(silence), silenceMs);
    try {
      return (await chunks.next()).value;
    } catch (error) {
      this.broken = reasonOf(error as Error);
      return undefined;
    } finally {
      clearTimeout(timer);
    }
  }
}
