/** Reads a request body into memory, up to a limit. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Exchange } from '../server/exchange.ts';
import { closedWhileWaiting, failure, refusalFailure, type Failure } from '../failure.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import { costOfBody } from '../server/request-work.ts';

/** `aborted`: the client disconnected before the body was complete. */
export type BodyResult = { readonly type: 'body'; readonly bytes: Buffer } | { readonly type: 'aborted' } | Failure;

const pacedCostMin = 64;
const empty: BodyResult = { type: 'body', bytes: Buffer.alloc(0) };

/**
 * Refuses an oversized body before reading it if its length is declared, and otherwise at `bytesMax`. An absent body
 * counts as empty. With `memory`, bytes count against the node's budget as they arrive, so declaring a length reserves
 * nothing. Each byte counts `weight` times: by default once as a byte and once as parsed JSON.
 */
export function readBody(
  exchange: Exchange,
  bytesMax: number,
  memory?: RequestMemory,
  weight = 2,
): BodyResult | Promise<BodyResult> {
  const { body } = exchange;
  if (body !== undefined) {
    if (body.length > bytesMax) return tooLarge(bytesMax);
    if (memory?.maybeReserve(weight * body.length) === false) return refusalFailure(memory.refusal);
    return { type: 'body', bytes: body };
  }
  const { headers } = exchange.request;
  const declared = headers['content-length'];
  if (headers['transfer-encoding'] === undefined && (declared === undefined || declared === '0')) return empty;
  const refusal = checkDeclaredBody(exchange, bytesMax);
  if (refusal !== undefined) return refusal;
  exchange.sendContinue();
  return collect(exchange, bytesMax, memory, weight).then((read) =>
    read.type === 'body' ? inTurn(exchange, read, costOfBody(read.bytes.length, weight > 1)) : read,
  );
}

/** The bodies of requests that started in different turns can all be complete in one. */
async function inTurn(exchange: Exchange, body: BodyResult, cost: number): Promise<BodyResult> {
  if (cost >= pacedCostMin) await exchange.takeSchedulerTurn(cost);
  if (!exchange.hasWaitedLong) return body;
  // The end of a connection follows its body, so it could not be seen while the request waited. The second turn has
  // polled the socket again.
  await nextTurn();
  await nextTurn();
  return exchange.isAbandoned ? closedWhileWaiting() : body;
}

/** Refuses a body on its headers alone. */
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
    // After 'end' this has no effect, because the promise is settled.
    request.once('close', () => resolve({ type: 'aborted' }));
  });
}

function tooLarge(bytesMax: number): Failure {
  return failure('value_too_large', `The request body is too large. Send at most ${bytesMax} bytes.`);
}
