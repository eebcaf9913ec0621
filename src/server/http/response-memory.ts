/** Counts a response against the node's memory budget, from before it is rendered until it has been sent. */
import type { Writable } from 'node:stream';
import { freeBytesPerRequest, type RequestMemory } from '../service/memory-budget.ts';
import type { CheckedBody } from './checked-body.ts';
import { refusalFailure } from './failure.ts';
import { jsonBuffer, jsonBytesOf, jsonChunks } from './json-chunks.ts';
import type { Exchange } from './server/exchange.ts';

const jsonHeaders = ['Content-Type', 'application/json', 'Cache-Control', 'no-store'];
/** These have reserved the JSON of their values. To save time, they are measured again only from this size. */
const reservingOperations: readonly Exchange['operation'][] = ['scan', 'batch'];
const measuredBytesMin = 4 * 1024 * 1024;
/** A text with this many bytes of escapes is rendered by `jsonBuffer`. */
const bufferedEscapeBytesMin = 256 * 1024;

export interface JsonResponse {
  readonly body: CheckedBody;
  readonly headers: string[];
  /** The request has changed nothing, so it can still get 429. */
  readonly isRefusable: boolean;
}

/**
 * Responds with 200 and a body that may be large. If its text does not fit the budget, the request is refused. One that
 * can no longer be refused gets the text in chunks, as fast as the client reads it, and holds only the raw values.
 */
export function sendJson(exchange: Exchange, memory: RequestMemory, response: JsonResponse): void | Promise<void> {
  const { body, headers, isRefusable } = response;
  const isReserved = reservingOperations.includes(exchange.operation) && memory.bytes < measuredBytesMin;
  const { raw, rendered } = isReserved && !memory.isContended ? { raw: 0, rendered: 0 } : jsonBytesOf(body);
  if (rendered > freeBytesPerRequest && !memory.maybeHold(rendered)) {
    if (isRefusable) return exchange.problem(refusalFailure(memory.refusal));
    memory.finish(raw);
    return sendInChunks(exchange, response);
  }
  if (rendered - raw < bufferedEscapeBytesMin) exchange.json(200, body, headers);
  else exchange.respond(200, [...headers, ...jsonHeaders], jsonBuffer(body));
}

async function sendInChunks(exchange: Exchange, { body, headers }: JsonResponse): Promise<void> {
  const stream = exchange.stream([...headers, ...jsonHeaders]);
  for (const chunk of jsonChunks(body)) {
    await stream.write(chunk);
    if (stream.gone) return;
  }
  stream.end('');
}

/** Call when the handler is done. From then on only the unsent response counts, until it is sent or dropped. */
export function releaseWhenSent(memory: RequestMemory, exchange: Exchange): void {
  const { connection } = exchange;
  const output = outputOf(exchange);
  // A watch outlives its handler and has a budget of its own.
  memory.finish(exchange.isFinished ? output.writableLength : 0);
  if (!memory.isCharged) return;
  const release = (): void => {
    memory.finish(0);
    unsubscribe();
  };
  const unsubscribe = connection.whenClosed(release);
  output.once(output === connection.socket ? 'drain' : 'finish', release);
}

/** A direct connection has no response object. It writes to the socket, one response at a time. */
function outputOf(exchange: Exchange): Writable {
  return exchange.body === undefined ? exchange.node.response : exchange.connection.socket;
}
