/** Runs the list-append and bank clients of `history/transaction-clients.ts` against the simulated nodes. */
import type { Operation } from '../../kv/commands/table.ts';
import type { Comparison } from '../../kv/commands/transaction.ts';
import { unconditional, type Conditions, type ValueRecord, type Version } from '../../kv/types.ts';
import {
  TransactionClients,
  type StoreEntry,
  type StoreOperation,
  type StoreReply,
  type StoreRequest,
} from '../../history/transaction-clients.ts';
import type { Trace } from '../trace.ts';
import { Violation } from '../violation.ts';
import type { Answered } from './answers.ts';
import { Attempt, type AttemptOptions } from './attempt.ts';
import type { Asked } from './requests.ts';

export interface TransactionWorkloadOptions extends AttemptOptions {
  readonly trace: Trace;
  readonly violated: (error: unknown) => void;
}

const clients = 3;
const pauseMs = 1000;

export function transactionClients(options: TransactionWorkloadOptions): TransactionClients {
  const { scheduler, random, nodes, trace, violated } = options;
  const sleep = (ms: number): Promise<void> =>
    new Promise((resolve) => {
      scheduler.after(ms, () => {
        scheduler.promisesMove();
        resolve();
      });
    });
  const send = (request: StoreRequest, idempotencyKey: string | undefined): Promise<StoreReply> =>
    new Promise((resolve) => {
      trace.note(() => `transaction client sends ${JSON.stringify(request)} as ${idempotencyKey}`);
      new Attempt(options, { request: commandOf(request), idempotencyKey }, nodes, (settled) => {
        const reply = settled.type === 'answered' ? replyOf(request, settled.answer) : { outcome: settled.type };
        if (reply === undefined) {
          return violated(new Violation('transactions', `${JSON.stringify(request)} gave ${JSON.stringify(settled)}`));
        }
        trace.text(reply.outcome);
        trace.note(() => `transaction client receives ${JSON.stringify(reply)} for ${JSON.stringify(request)}`);
        scheduler.promisesMove();
        resolve(reply);
      }).go(undefined, 0);
    });
  const store = { send, sleep, now: () => scheduler.now() };
  return new TransactionClients({ store, random: random.next, clients, pauseMs });
}

function commandOf(request: StoreRequest): Asked['request'] {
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
  const { value, incarnation, revision } = record;
  return { key, value: Buffer.from(value).toString(), etag: JSON.stringify({ incarnation, revision }) };
}

/** Undefined if the request cannot have this response. */
function replyOf(request: StoreRequest, answer: Answered): StoreReply | undefined {
  if (answer.type === 'value') {
    return request.type === 'get'
      ? { outcome: 'ok', succeeded: true, entries: [entryOf(request.key, answer.record)] }
      : undefined;
  }
  const { result } = answer;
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
