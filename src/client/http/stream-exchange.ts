/** Sends one request with a streamed response of unlimited duration, which is read at the consumer's pace. */
import {
  request as httpRequest,
  type Agent,
  type ClientRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
} from 'node:http';
import { hostNames } from '../../base/host-names.ts';
import { addressOf, usesTls } from './addresses.ts';
import { HttpAttempt } from './attempt.ts';
import { BodyReader } from './body-reader.ts';
import { turnsAway, type NodeResponse, type HttpFailure, type HttpRequest } from './exchange.ts';
import { clientLimits } from '../limits.ts';

export interface LineStream {
  readonly type: 'stream';
  readonly status: 200;
  /** Names in lower case. */
  readonly headers: IncomingHttpHeaders;
  /** Complete lines, without newlines. An unterminated last line is dropped. Leaving the loop closes the socket. */
  readonly lines: AsyncGenerator<string, void, undefined>;
  /** The body as it arrives, in place of `lines`. It ends after `silenceMs` without data. */
  readonly chunks: (silenceMs: number) => AsyncGenerator<Buffer, void, undefined>;
  /** A human-readable reason why the stream broke. Undefined if the node ended it normally. */
  readonly broken: () => string | undefined;
  /** Closes the connection without reading `lines`. */
  readonly close: () => void;
}

/**
 * Opens a stream on its own connection, because it could hold a pooled one for days. Aborting `signal` closes it. Never
 * rejects. `request.timeoutMs` applies to the response headers. A response other than 200 is read in full.
 */
export function openLines(
  request: HttpRequest,
  agent: Agent,
  signal: AbortSignal,
): Promise<LineStream | NodeResponse | HttpFailure> {
  return new Promise((resolve) => {
    const { outgoing, attempt } = beginRequest(request, agent);
    const stop = (): void => void outgoing.destroy(new Error('request canceled'));
    signal.addEventListener('abort', stop, { once: true });
    outgoing.on('close', () => {
      attempt.end();
      signal.removeEventListener('abort', stop);
    });
    outgoing.on('error', (error) => resolve(attempt.failure(error)));
    outgoing.on('response', (incoming) => {
      const { statusCode: status = 0, headers } = incoming;
      // The reader gets the error from its next read. Between reads, the event would otherwise be unhandled.
      incoming.on('error', () => undefined);
      if (status === 200) {
        attempt.end();
        const reader = new BodyReader(outgoing, incoming);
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
      readBody(incoming).then(
        (body) => resolve({ type: 'answer', status, headers, body }),
        (error: unknown) => resolve(attempt.failure(error as Error)),
      );
    });
    if (signal.aborted) stop();
    outgoing.end();
  });
}

/** Begins a request on `node:http`. The agent provides TLS, must match the node's scheme, and reuses no connection. */
export function beginRequest(request: HttpRequest, agent: Agent): { outgoing: ClientRequest; attempt: HttpAttempt } {
  const { method, node, path, headers, body } = request;
  const { host, port, prefix } = addressOf(node);
  const length = body === undefined || body.length === 0 ? {} : { 'Content-Length': String(body.length) };
  const outgoing = httpRequest({
    ...{ method, protocol: usesTls(node) ? 'https:' : 'http:', host, port, path: prefix + path, agent },
    headers: { ...headers, ...length },
  });
  const attempt = new HttpAttempt(request, { host, isReused: false, destroy: (error) => outgoing.destroy(error) });
  // Node.js too holds the request back until it has verified the certificate.
  outgoing.once('socket', (socket) => attempt.start(socket));
  outgoing.once('response', ({ statusCode = 0, socket }) => {
    attempt.responded = true;
    if (turnsAway(statusCode)) hostNames.demote(host, socket.remoteAddress);
  });
  return { outgoing, attempt };
}

async function readBody(incoming: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of incoming as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > clientLimits.problemBytesMax) throw new Error('error response too large');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
