/** Runs the list-append and bank clients of `history/transaction-clients.ts` against the simulated nodes. */
import type { KvRequest } from '../../../../src/cluster/routing/requests.ts';
import { decodeCommand } from '../../../../src/core/kv/command.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { Comparison, TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import type { Version } from '../../../../src/core/kv/revision.ts';
import { unconditional, type Conditions, type ValueRecord } from '../../../../src/core/kv/types.ts';
import {
  TransactionClients,
  type StoreEntry,
  type StoreOperation,
  type StoreReply,
  type StoreRequest,
} from '../../history/transaction-clients.ts';
import type { TransactionOutcome } from '../../../../src/server/service/transactions/transactions.ts';
import type { SimTrace } from '../trace.ts';
import { Violation } from '../violation.ts';
import type { ClientResponse } from './responses.ts';
import { RetriedRequest, type AttemptOptions, type Settled } from './attempt.ts';
import { pickReady, sleep } from './client.ts';
import { clientContext } from './context.ts';
import type { ClientRequest } from './requests.ts';
import { callService, type ServiceCall } from './service-call.ts';

export interface TransactionWorkloadOptions extends AttemptOptions {
  readonly trace: SimTrace;
  readonly violated: (error: unknown) => void;
}

type Sent = Pick<ClientRequest, 'request' | 'idempotencyKey'>;

const clients = 3;
const pauseMs = 700;
/** Few random faults hit the milliseconds between two steps, so in this share of transactions one step is disturbed. */
const disturbedShare = 0.12;
/** On both sides of the time after which partitions give up on a coordinator. */
const stallMsMax = 4000;
/** A coordinator that leads the home usually commits in two rounds, and any other decides in three. */
const decisions = ['commit', 'decide'];

export function transactionClients(options: TransactionWorkloadOptions): TransactionClients {
  const { scheduler, random, trace } = options;
  const send = async (request: StoreRequest, idempotencyKey: string | undefined): Promise<StoreReply> => {
    trace.note(() => `transaction client sends ${JSON.stringify(request)} as ${idempotencyKey}`);
    const command = commandOf(request);
    const settled = await (command.type === 'transaction'
      ? sendTransaction(options, command, idempotencyKey)
      : sendPlainly(options, { request: command, idempotencyKey }));
    const reply = settled.type === 'answered' ? replyOf(request, settled.response) : { outcome: settled.type };
    if (reply === undefined) {
      throw new Violation('transactions', `${JSON.stringify(request)} gave ${JSON.stringify(settled)}`);
    }
    trace.text(reply.outcome);
    trace.note(() => `transaction client receives ${JSON.stringify(reply)} for ${JSON.stringify(request)}`);
    return reply;
  };
  const store = { send, sleep: (ms: number) => sleep(scheduler, ms), now: () => scheduler.now() };
  return new TransactionClients({ store, random: random.next, clients, pauseMs });
}

/** With an idempotency key, it retries after an unknown outcome. The transaction must be one that is never refused. */
export async function sendTransaction(
  options: TransactionWorkloadOptions,
  request: TransactionCommand,
  idempotencyKey: string | undefined,
): Promise<Settled> {
  const sent = { request, idempotencyKey };
  if (!options.random.chance(disturbedShare)) return sendPlainly(options, sent);
  const first = await sendOnce(options, request, { disturbs: true, idempotencyKey });
  if (first.type !== 'unknown' || idempotencyKey === undefined) return first;
  // The retry may race with the stalled attempt.
  const retry = await sendPlainly(options, sent);
  return retry.type === 'answered' ? retry : first;
}

function sendPlainly(options: TransactionWorkloadOptions, sent: Sent): Promise<Settled> {
  return new Promise((resolve) => {
    new RetriedRequest(options, sent, options.nodes, (settled) => {
      options.scheduler.maySettlePromises();
      resolve(settled);
    }).sendTo(undefined, 0);
  });
}

/** With `disturbs`, the coordinator stalls before the first step of one kind, or fails to send it. */
export function sendOnce(
  options: TransactionWorkloadOptions,
  transaction: TransactionCommand,
  { disturbs, idempotencyKey }: { readonly disturbs: boolean; readonly idempotencyKey: string | undefined },
): Promise<Settled> {
  const { scheduler, random, nodes } = options;
  const steps = random.pick([decisions, ['finish'], ['finish']]);
  const stalls = steps === decisions || random.chance(0.3);
  let isPending = disturbs;
  const selects = (request: KvRequest): boolean => {
    const command = isPending && request.type === 'write' ? decodeCommand(request.body).command : undefined;
    if (command?.type !== 'two_phase' || !steps.includes(command.step)) return false;
    isPending = false;
    return true;
  };
  const call: ServiceCall<TransactionOutcome> = {
    node: pickReady(random, nodes),
    waitMs: disturbs ? random.between(0, 2 * stallMsMax) : 2 * stallMsMax,
    delayMs: (request) => (stalls && selects(request) ? random.between(0, stallMsMax) : 0),
    intercept: (request) => (!stalls && selects(request) ? undefined : request),
    run: (kv) => kv.transaction(transaction, clientContext(1.25 * stallMsMax, idempotencyKey)),
  };
  return new Promise((resolve) => {
    callService(options, call, (reply) => {
      scheduler.maySettlePromises();
      const outcome = reply.type === 'response' ? reply.result : reply;
      if (outcome.type === 'done') resolve({ type: 'answered', response: outcome });
      else resolve({ type: ['lost', 'unknown', 'in_progress'].includes(outcome.type) ? 'unknown' : 'failed' });
    });
  });
}

function commandOf(request: StoreRequest): ClientRequest['request'] {
  if (request.type === 'get') return { type: 'get', key: Buffer.from(request.key) };
  if (request.type === 'put') {
    const version = versionOf(request.unchanged);
    const conditions = { match: version && [version], noneMatch: version === undefined ? 'any' : undefined } as const;
    return putOf(request.unchanged.key, request.value, conditions);
  }
  const { unchanged, then, otherwise } = request;
  return {
    type: 'transaction',
    compare: unchanged.map(comparisonOf),
    then: then.map(operationOf),
    otherwise: otherwise.map(operationOf),
  };
}

function operationOf(operation: StoreOperation): Operation {
  if (operation.op === 'put') return putOf(operation.key, operation.value, unconditional);
  const key = Buffer.from(operation.key);
  if (operation.op === 'get') return { type: 'get', key };
  return { type: 'increment', key, by: BigInt(operation.by), ttlMs: 0, conditions: unconditional };
}

function putOf(key: string, value: string, conditions: Conditions): Extract<Operation, { type: 'put' }> {
  return { type: 'put', key: Buffer.from(key), value: Buffer.from(value), contentType: '', ttlMs: 0, conditions };
}

function comparisonOf(entry: StoreEntry): Comparison {
  const version = versionOf(entry);
  return { key: Buffer.from(entry.key), exists: version !== undefined, version, revision: undefined, value: undefined };
}

function versionOf({ etag }: StoreEntry): Version | undefined {
  return etag === undefined ? undefined : (JSON.parse(etag) as Version);
}

function entryOf(key: string, record: ValueRecord | undefined): StoreEntry {
  if (record === undefined) return { key, value: undefined, etag: undefined };
  const { value, generation, revision } = record;
  return { key, value: Buffer.from(value).toString(), etag: JSON.stringify({ generation, revision }) };
}

/** Undefined if the request cannot have this response. */
function replyOf(request: StoreRequest, response: ClientResponse): StoreReply | undefined {
  if (response.type === 'value') {
    return request.type === 'get'
      ? { outcome: 'ok', succeeded: true, entries: [entryOf(request.key, response.record)] }
      : undefined;
  }
  const { result } = response;
  if (request.type === 'put' && (result.type === 'put' || result.type === 'condition_failed')) {
    return { outcome: 'ok', succeeded: result.type === 'put', entries: [] };
  }
  if (request.type !== 'txn' || result.type !== 'transaction') return undefined;
  const { succeeded, results } = result;
  const operations = succeeded ? request.then : request.otherwise;
  if (results.length !== operations.length) return undefined;
  const entries = operations.flatMap(({ op, key }, at) => {
    const found = results[at];
    return op === 'get' ? entryOf(key, found?.type === 'value' ? found.record : undefined) : [];
  });
  return { outcome: 'ok', succeeded, entries };
}
