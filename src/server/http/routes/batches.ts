/**
 * Several independent batches or transactions in one request. The response has one line for each, sent when it
 * completes, so a stalled partition delays only the batches that use it. The client sends concurrent calls this way.
 */
import { problem } from '../../../api/errors.ts';
import { operationsMax } from '../../../api/limits.ts';
import type { JsonBatch, JsonOperation, OutgoingBody } from '../../../api/schemas.ts';
import type { RequestContext } from '../../service/context.ts';
import { bytesToEncode, type RequestMemory } from '../../service/memory-budget.ts';
import { countBatched } from '../batch-metrics.ts';
import { busy, failure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { readJson } from '../parse/json-body.ts';
import { parseRequestOptions } from '../parse/key-options.ts';
import type { ResponseStream } from '../server/response-stream.ts';
import type { Exchange } from '../server/exchange.ts';
import { runJsonBatch } from './batch.ts';
import type { Route } from './route.ts';
import { runJsonTransaction } from './transaction.ts';
import { oneLineJson } from '../json-line.ts';

export const batchesRoute: Route = {
  path: '/v1/batches',
  access: 'token',
  operation: 'batches',
  methods: ['POST'],
  serve: serveBatches,
};

/**
 * A batch costs about as much as a put of its own, however few bytes it has. Batches beyond this many therefore start in
 * groups that each wait for a turn, or one request would hold up the event loop for all callers.
 */
const groupSize = 32;

async function serveBatches(context: HttpContext, exchange: Exchange, _: string, memory: RequestMemory): Promise<void> {
  const options = parseRequestOptions(exchange, context.config);
  if (options.type === 'failure') return exchange.problem(options);
  if (options.idempotencyKey !== undefined) {
    const detail = 'This route does not take an Idempotency-Key header. Set idempotencyKey on each batch.';
    return exchange.problem(failure('invalid_request', detail));
  }
  const body = await readJson(exchange, 'batches', context.config.limits, memory);
  if (body.type === 'aborted') return exchange.abandon();
  if (body.type === 'failure') return exchange.problem(body);
  // The schema requires either `ops` or `txn`, which its inferred type does not express.
  const batches = body.value.batches as readonly JsonBatch[];
  const refused = checkLimits(batches);
  if (refused !== undefined) return exchange.problem(refused);
  if (!memory.maybeHold(memory.bytes + echoedKeyBytes(batches)))
    return exchange.problem(refusalFailure(memory.refusal));

  const lines = new Lines(exchange, batches.length);
  const fail = (one: JsonBatch, batch: number, cause: Failure): void => {
    if ('txn' in one) countBatched(context, 'txn', cause.code);
    else for (const { op } of one.ops) countBatched(context, op, cause.code);
    lines.add({ batch, error: problem({ ...cause, requestId: exchange.requestId() }) });
  };
  const run = async (one: JsonBatch, batch: number, timeoutMs: number | undefined): Promise<void> => {
    const { idempotencyKey, idempotencyKeys } = one;
    const request: RequestContext = { ...options, timeoutMs, idempotencyKey, idempotencyKeys, route: 'forward' };
    const done = await ('ops' in one
      ? runJsonBatch(context, exchange, { ops: one.ops, request, memory })
      : runJsonTransaction({ context, exchange }, one.txn, request));
    if (done.type === 'failure') return fail(one, batch, done);
    if (done.type === 'results') return lines.add({ batch, servedBy: done.servedBy, results: done.results });
    countBatched(context, 'txn', undefined);
    lines.add({ batch, servedBy: done.servedBy, ...done.body });
  };
  const runGroup = async (first: number): Promise<void> => {
    const group = batches.slice(first, first + groupSize);
    const turn = first === 0 ? options : await takeTurn(context, exchange, options.timeoutMs, group.length);
    if (turn.type === 'failure') return group.forEach((one, at) => fail(one, first + at, turn));
    await Promise.all(group.map((one, at) => run(one, first + at, turn.timeoutMs)));
  };
  const groups = Math.ceil(batches.length / groupSize);
  await Promise.all(Array.from({ length: groups }, (_, group) => runGroup(group * groupSize)));
}

/** Waits in the scheduler for the start of `count` batches. The wait counts against a timeout that the client has set. */
async function takeTurn(
  { scheduler, admin, config }: HttpContext,
  { account }: Exchange,
  timeoutMs: number | undefined,
  count: number,
): Promise<{ readonly type: 'turn'; readonly timeoutMs: number | undefined } | Failure> {
  // Without one, batches may wait about as long as a request that has not started.
  const deadlineAt = admin.nowMs() + (timeoutMs ?? config.limits.receiveTimeoutMs / 2);
  const refusal = await scheduler.requests.takeSchedulerTurn(count, { account, deadlineAt });
  if (refusal !== undefined) return busy(refusal);
  const leftMs = Math.max(1, Math.floor(deadlineAt - admin.nowMs()));
  return { type: 'turn', timeoutMs: timeoutMs === undefined ? undefined : leftMs };
}

/** The values that a transaction reads are not reserved in the memory budget, so many of them could exhaust it. */
function checkLimits(batches: readonly JsonBatch[]): Failure | undefined {
  let count = 0;
  for (const [index, batch] of batches.entries()) {
    const operations = operationsOf(batch);
    if ('txn' in batch && operations.some(({ op }) => op === 'get')) {
      return failure('invalid_request', `batches[${index}].txn cannot contain a get. Send it to /v1/txn.`);
    }
    if ('txn' in batch && batch.idempotencyKeys !== undefined) {
      return failure('invalid_request', `batches[${index}] is a transaction, which takes one idempotencyKey.`);
    }
    count +=
      operations.length + ('txn' in batch ? (batch.txn.compare?.length ?? 0) + (batch.txn.ranges?.length ?? 0) : 0);
  }
  if (count <= operationsMax) return undefined;
  const detail = `The batches of one request may have at most ${operationsMax} operations and comparisons in total.`;
  return failure('invalid_request', detail);
}

function operationsOf(batch: JsonBatch): readonly JsonOperation[] {
  return 'ops' in batch ? batch.ops : [...(batch.txn.then ?? []), ...(batch.txn.else ?? [])];
}

/** Each result repeats its key. One that was sent in base64 may return as text, and so be larger than in the body. */
function echoedKeyBytes(batches: readonly JsonBatch[]): number {
  let bytes = 0;
  for (const batch of batches) {
    for (const { keyBase64 } of operationsOf(batch)) {
      if (keyBase64 !== undefined) bytes += bytesToEncode(Buffer.from(keyBase64, 'base64'));
    }
  }
  return bytes;
}

const contentType = ['Content-Type', 'application/x-ndjson', 'Cache-Control', 'no-store'] as const;

/** Writes the lines of one event loop turn together. Partitions that share a leader tend to complete together. */
class Lines {
  readonly #exchange: Exchange;
  #stream: ResponseStream | undefined;
  #unsent = '';
  #missing: number;

  constructor(exchange: Exchange, count: number) {
    this.#exchange = exchange;
    this.#missing = count;
  }

  add(line: OutgoingBody<'batchesLine'>): void {
    this.#missing -= 1;
    if (this.#unsent === '' && this.#missing > 0) setImmediate(() => this.#flush());
    this.#unsent += `${oneLineJson(line)}\n`;
    if (this.#missing === 0) this.#flush();
  }

  #flush(): void {
    const [exchange, text] = [this.#exchange, this.#unsent];
    this.#unsent = '';
    if (text === '' || exchange.isFinished) return;
    if (this.#missing > 0) (this.#stream ??= exchange.stream([...contentType])).send(text);
    else if (this.#stream === undefined) exchange.respond(200, [...contentType], text);
    else this.#stream.end(text);
  }
}
