/** Sends a request body of any size, once the node has agreed to take it (`Expect: 100-continue`). */
import type { ClientRequest } from 'node:http';

/** A node sends nothing while it deletes the keys of an interrupted restore, which takes as long as their import. */
const silenceMs = 30 * 60_000;

export class Upload {
  /** While false, the node has done nothing and the source is unread, so the request can go to another node. */
  started = false;
  #responded = false;
  readonly #outgoing: ClientRequest;

  /** `onStart` ends the request's ordinary timeout. An error of the source destroys the request. */
  constructor(outgoing: ClientRequest, source: AsyncIterable<Uint8Array>, onStart: () => void) {
    this.#outgoing = outgoing;
    outgoing.once('continue', () => {
      this.started = true;
      onStart();
      outgoing.setTimeout(silenceMs, () => outgoing.destroy(new Error(`no progress for ${silenceMs} ms`)));
      this.#send(source).catch((error: unknown) => outgoing.destroy(error instanceof Error ? error : undefined));
    });
    outgoing.once('response', (incoming) => {
      this.#responded = true;
      // After an early refusal, the rest of the body is not wanted.
      incoming.once('end', () => outgoing.writableEnded || outgoing.destroy());
    });
    outgoing.flushHeaders();
  }

  async #send(source: AsyncIterable<Uint8Array>): Promise<void> {
    const outgoing = this.#outgoing;
    let resume: () => void = () => undefined;
    outgoing.on('drain', () => resume()).once('close', () => resume());
    for await (const chunk of source) {
      if (this.#responded || outgoing.destroyed) return;
      if (!outgoing.write(chunk)) await new Promise<void>((resolve) => (resume = resolve));
    }
    outgoing.end();
  }
}
