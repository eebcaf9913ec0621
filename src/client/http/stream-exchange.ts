/** Sends one request with a streamed response of unlimited duration, which is read at the consumer's pace. */
import type { IncomingHttpHeaders } from 'node:http';
import { clientLimits } from '../limits.ts';
import { BodyReader } from './body-reader.ts';
import { unsendable, type NodeResponse, type HttpFailure, type HttpRequest } from './exchange.ts';
import { isSendable } from './plain-exchange.ts';
import { readResponse, StreamConnection } from './stream-connection.ts';
import type { Dial } from './tls.ts';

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
  dial: Dial,
  signal: AbortSignal,
): Promise<LineStream | NodeResponse | HttpFailure> {
  if (!isSendable(request)) return Promise.resolve(unsendable());
  return new Promise((resolve) => {
    const stop = (): void => connection.destroy(new Error('request canceled'));
    const connection: StreamConnection = new StreamConnection(request, dial, {
      onFailure: resolve,
      onResponse(response) {
        if (response.status !== 200) return resolve(readResponse(connection, response, clientLimits.problemBytesMax));
        connection.attempt.end();
        const reader = new BodyReader(response.body);
        resolve({
          type: 'stream',
          status: 200,
          headers: response.headers,
          lines: reader.lines(),
          chunks: (silenceMs) => reader.chunks(silenceMs),
          broken: () => reader.broken,
          close: stop,
        });
      },
    });
    // A stream has its own timeout for silence, and thousands of idle watches would each send a probe every second.
    connection.socket.setKeepAlive(false).once('close', () => signal.removeEventListener('abort', stop));
    signal.addEventListener('abort', stop, { once: true });
    if (signal.aborted) stop();
  });
}
