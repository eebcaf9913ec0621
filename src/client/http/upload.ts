/** Sends a request body of any size, once the node has agreed to take it (`Expect: 100-continue`). */
import type { Agent, ClientRequest } from 'node:http';
import type { HttpAttempt } from './attempt.ts';
import type { HttpFailure, HttpRequest, NodeResponse } from './exchange.ts';
import { clientLimits } from '../limits.ts';
import { beginRequest } from './stream-exchange.ts';

/** A node sends nothing while it deletes the keys of an interrupted restore, which takes as long as their import. */
const silenceMs = 30 * 60_000;

/** Uses a connection of its own. Only the first call of `finish` counts. */
export function startUpload(
  request: HttpRequest & { readonly upload: AsyncIterable<Uint8Array> },
  agent: Agent,
  finish: (result: NodeResponse | HttpFailure) => void,
): HttpAttempt {
  // With `Connection: close`, a server that refuses the body could reset the connection before its reason is read.
  const headers = { ...request.headers, Connection: 'keep-alive' };
  const { outgoing, attempt } = beginRequest({ ...request, headers }, agent);
  outgoing.once('socket', (socket) => socket.setKeepAlive(true, clientLimits.tcpKeepAliveMs));
  outgoing.on('response', (incoming) => {
    const chunks: Buffer[] = [];
    incoming.on('data', (chunk: Buffer) => chunks.push(chunk));
    incoming.on('error', (error) => finish(attempt.failure(error)));
    incoming.on('end', () => {
      attempt.end();
      finish({
        type: 'answer',
        status: incoming.statusCode ?? 0,
        headers: incoming.headers,
        body: Buffer.concat(chunks),
      });
    });
  });
  const upload = new Upload(outgoing, request.upload, () => attempt.end());
  outgoing.on('error', (error) => finish({ ...attempt.failure(error), noEffect: !upload.started }));
  return attempt;
}

class Upload {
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
