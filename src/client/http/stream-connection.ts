/**
 * A connection for one request whose body or response is streamed. It does not use `node:http`, because proxy libraries
 * replace the agents of that module. A stream would then lose the store's CA, and take another route than the identity
 * check that has vouched for its address.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { hostNames } from '../../base/host-names.ts';
import { addressOf } from './addresses.ts';
import { HttpAttempt, type Carrier } from './attempt.ts';
import { identityHeaderText } from './codings.ts';
import type { HttpFailure, HttpRequest, NodeResponse } from './exchange.ts';
import { connectionLost, invalidResponse, turnsAway } from './exchange.ts';
import { ResponseParser, type ResponseSink } from './response-parser.ts';
import type { Dial } from './tls.ts';

export interface StreamedResponse {
  readonly status: number;
  /** Names in lower case. */
  readonly headers: IncomingHttpHeaders;
  /** Fails if the connection breaks. Destroying it closes the connection. */
  readonly body: Readable;
}

/** Exactly one of `onResponse` and `onFailure` is called. */
export interface StreamListener {
  /** The server has sent `100 Continue`. */
  onContinue?(): void;
  onResponse(response: StreamedResponse): void;
  onFailure(failure: HttpFailure): void;
}

export class StreamConnection implements Carrier, ResponseSink {
  readonly host: string;
  readonly isReused = false;
  readonly socket: Socket;
  readonly attempt: HttpAttempt;
  readonly #listener: StreamListener;
  readonly #parser: ResponseParser;
  #body: Readable | undefined;
  #isClosed = false;

  /** Sends the head of the request, which must be sendable. The connection closes at the end of the response. */
  constructor(request: HttpRequest, dial: Dial, listener: StreamListener) {
    const { method, node, path, headers } = request;
    const address = addressOf(node);
    this.host = address.host;
    this.#listener = listener;
    this.#parser = new ResponseParser(method, this);
    this.attempt = new HttpAttempt(request, this);
    this.socket = dial(address, (bytes) => this.#read(bytes))
      .on('error', (error) => this.destroy(error))
      .on('end', () => (this.#parser.endsAtClose ? this.#complete() : this.destroy(connectionLost())))
      .on('close', () => this.destroy(connectionLost()));
    const fields = Object.entries({ Host: address.authority, Connection: 'close', ...headers });
    const lines = fields.map(([name, value]) => `${name}: ${value}\r\n`).join('');
    const head = `${method} ${address.prefix}${path} HTTP/1.1${identityHeaderText}\r\n${lines}\r\n`;
    this.attempt.start(this.socket, () => this.socket.write(head, 'latin1'));
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  destroy(error: Error): void {
    if (!this.#maybeClose()) return;
    if (this.#body === undefined) return this.#listener.onFailure(this.attempt.failure(error));
    this.attempt.end();
    this.#body.destroy(error);
  }

  onContinue(): void {
    this.#listener.onContinue?.();
  }

  onHead(status: number, headers: IncomingHttpHeaders): void {
    this.attempt.responded = true;
    if (turnsAway(status)) hostNames.demote(this.host, this.socket.remoteAddress);
    this.#body = new Readable({
      read: () => void this.socket.resume(),
      destroy: (error, done) => {
        this.destroy(error ?? connectionLost());
        done(error);
      },
    });
    // The reader gets the error from its next read. Between reads, the event would otherwise be unhandled.
    this.#body.on('error', () => undefined);
    this.#listener.onResponse({ status, headers, body: this.#body });
  }

  onBody(bytes: Buffer): void {
    if (this.#body?.push(Buffer.from(bytes)) === false) this.socket.pause();
  }

  #read(bytes: Buffer): void {
    if (this.#isClosed) return;
    const progress = this.#parser.read(bytes);
    if (progress === 'done') this.#complete();
    else if (progress === 'invalid') this.destroy(invalidResponse(this.#parser.refusedCoding));
  }

  #complete(): void {
    if (!this.#maybeClose()) return;
    this.attempt.end();
    this.#body?.push(null);
  }

  #maybeClose(): boolean {
    if (this.#isClosed) return false;
    this.#isClosed = true;
    this.socket.destroy();
    return true;
  }
}

/** Reads a whole response. Never rejects. */
export async function readResponse(
  { attempt }: StreamConnection,
  { status, headers, body }: StreamedResponse,
  bytesMax = Infinity,
): Promise<NodeResponse | HttpFailure> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of body as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      if (bytes > bytesMax) throw new Error('error response too large');
      chunks.push(chunk);
    }
  } catch (error) {
    return attempt.failure(error as Error);
  }
  return { type: 'answer', status, headers, body: Buffer.concat(chunks) };
}
