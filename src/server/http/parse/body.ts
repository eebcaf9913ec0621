/** Reads a request body into memory, never more of it than is allowed. */
import type { Exchange } from '../server/exchange.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';

/** `aborted`: the client went away before the body was whole. */
export type BodyResult = { readonly type: 'body'; readonly bytes: Buffer } | { readonly type: 'aborted' } | Failure;

const empty: BodyResult = { type: 'body', bytes: Buffer.alloc(0) };

/**
 * A body whose length is declared is refused before a byte is read; one that is not (chunked) is cut off at
 * `bytesMax`. No body is an empty one. With `memory`, bytes count against the node's budget as they arrive, so
 * declaring a length reserves nothing. Each byte counts `weight` times: by default as a byte and as parsed JSON.
 */
export function readBody(
  exchange: Exchange,
  bytesMax: number,
  memory?: RequestMemory,
  weight = 2,
): BodyResult | Promise<BodyResult> {
  const { body } = exchange;
  if (body !== undefined) return body.length > bytesMax ? tooLarge(bytesMax) : { type: 'body', bytes: body };
  const { headers } = exchange.request;
  const declared = headers['content-length'];
  if (headers['transfer-encoding'] === undefined && (declared === undefined || declared === '0')) return empty;
  const refusal = checkDeclaredBody(exchange, bytesMax);
  if (refusal !== undefined) return refusal;
  exchange.welcomeBody();
  return collect(exchange, bytesMax, memory, weight);
}

/** Why a body would not be taken, by what the headers say of it. */
export function checkDeclaredBody(exchange: Exchange, bytesMax: number): Failure | undefined {
  const { headers } = exchange.request;
  const encoding = headers['transfer-encoding'];
  if (encoding !== undefined && encoding.toLowerCase() !== 'chunked') {
    return failure('unsupported_media_type', 'Unsupported Transfer-Encoding. Use chunked, or send a Content-Length.');
  }
  const declared = headers['content-length'];
  return declared !== undefined && Number(declared) > bytesMax ? tooLarge(bytesMax) : undefined;
}

function collect(
  exchange: Exchange,
  bytesMax: number,
  memory: RequestMemory | undefined,
  weight: number,
): Promise<BodyResult> {
  const { request } = exchange.node;
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let received = 0;
    let refusal: Failure | undefined;
    request.on('data', (chunk: Buffer) => {
      if (refusal !== undefined) return;
      received += chunk.length;
      if (received > bytesMax) refusal = tooLarge(bytesMax);
      else if (memory?.maybeReserve(weight * chunk.length) === false) refusal = refusalFailure(memory.refusal);
      if (refusal === undefined) {
        chunks.push(chunk);
      } else {
        chunks.length = 0;
        resolve(refusal);
      }
    });
    request.once('end', () => {
      const [only] = chunks;
      resolve({ type: 'body', bytes: chunks.length === 1 && only !== undefined ? only : Buffer.concat(chunks) });
      // The listeners live as long as the request, and would keep a second copy of the body.
      chunks.length = 0;
    });
    // After 'end' this comes too late to matter: a promise is settled once.
    request.once('close', () => resolve({ type: 'aborted' }));
  });
}

function tooLarge(bytesMax: number): Failure {
  return failure('value_too_large', `The request body is too large. Send at most ${bytesMax} bytes.`);
}
