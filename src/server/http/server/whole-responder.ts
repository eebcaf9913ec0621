/** Responds to a thread of this process without HTTP's framing, or else through the request's connection. */
import type { DirectResponder, PartWriter } from './carrier.ts';

/** Returns false, and sends nothing, if the response has to be framed. */
export type RespondWhole = (status: number, headers: readonly string[], body: Buffer | string) => boolean;

export class WholeResponder implements DirectResponder {
  readonly shouldKeepAlive = true;
  readonly #maybeRespond: RespondWhole;
  readonly #framed: DirectResponder;
  #status = 0;
  #headers: string[] = [];

  constructor(maybeRespond: RespondWhole, framed: DirectResponder) {
    this.#maybeRespond = maybeRespond;
    this.#framed = framed;
  }

  writeHead(status: number, headers: string[]): void {
    this.#status = status;
    this.#headers = headers;
  }

  end(body: Buffer | string): void {
    const closesConnection = this.#headers.at(-2) === 'Connection';
    if (!closesConnection && this.#maybeRespond(this.#status, this.#headers, body)) return;
    this.#framed.writeHead(this.#status, this.#headers);
    this.#framed.end(body);
  }

  inChunks(): PartWriter {
    this.#framed.writeHead(this.#status, this.#headers);
    return this.#framed.inChunks();
  }
}
