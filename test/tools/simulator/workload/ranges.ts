/** Runs the clients of `history/range-clients.ts` against the simulated nodes. */
import { decodeCommand } from '../../../../src/core/kv/command.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import { formatPageCursor, resumeScan } from '../../../../src/server/service/scan/cursor.ts';
import { formatMark } from '../../../../src/server/service/scan/mark.ts';
import type { TransactionOutcome } from '../../../../src/server/service/transactions/transactions.ts';
import {
  RangeClients,
  type CommitOutcome,
  type PageRequest,
  type RangeCommit,
  type RangePage,
  type RangeWrite,
} from '../../history/range-clients.ts';
import type { Random } from '../random.ts';
import { Violation } from '../violation.ts';
import { call, pickReady, prefixQuery, sleep } from './client.ts';
import { clientContext } from './context.ts';
import type { ServiceCall } from './service-call.ts';
import type { TransactionWorkloadOptions } from './transactions.ts';

const clients = 3;
const pauseMs = 600;
const timeoutMs = 4000;
/** Steps take milliseconds, so clients would rarely race. In this share of calls, one step is therefore held back. */
const delayedShare = 0.4;
/** Mostly as long as another client's round, and sometimes beyond the timeout of the intents. */
const delayMsMin = 100;
const delayMsMax = 3000;

export function rangeClients(options: TransactionWorkloadOptions): RangeClients {
  const { scheduler, random } = options;
  const store = {
    page: (request: PageRequest) => readPage(options, request),
    commit: (request: RangeCommit, idempotencyKey: string | undefined) => commit(options, request, idempotencyKey),
    sleep: (ms: number) => sleep(scheduler, ms),
    now: () => scheduler.now(),
  };
  return new RangeClients({ store, random: random.next, clients, pauseMs });
}

async function readPage(options: TransactionWorkloadOptions, request: PageRequest): Promise<RangePage | undefined> {
  const { random, nodes, trace } = options;
  const { prefix, reverse, cursor, limit, snapshot, isFinal = false } = request;
  const consistency = snapshot ? 'snapshot' : 'latest';
  const whole = prefixQuery(Buffer.from(prefix), reverse);
  const query = cursor === undefined ? whole : resumeScan(whole, cursor);
  if ('type' in query) throw new Violation('transactions', `a cursor of ${prefix} was refused: ${query.detail}`);
  const page = await call(options, {
    node: pickReady(random, nodes),
    // A partition is often read several times for one page.
    limits: !isFinal && random.chance(0.5) ? { scanPieceKeysMax: 2 } : {},
    ...delayOfOne(random, snapshot && !isFinal ? ['range'] : []),
    waitMs: 2 * timeoutMs,
    run: (kv, memory) => kv.scanPage({ query, limit, consistency, marked: true }, clientContext(timeoutMs), memory),
  });
  trace.text(page?.type ?? 'lost');
  if (page?.type !== 'page') return undefined;
  const entries = page.items.map(({ key, record }) => ({ key: textOf(key), value: textOf(record.value) }));
  trace.note(() => `range client reads ${JSON.stringify(request)}: ${JSON.stringify(entries)}`);
  return { entries, mark: page.mark && formatMark(page.mark), cursor: formatPageCursor(whole, page) };
}

async function commit(
  options: TransactionWorkloadOptions,
  request: RangeCommit,
  idempotencyKey: string | undefined,
): Promise<CommitOutcome> {
  const { random, nodes, trace } = options;
  const transaction: TransactionCommand = {
    type: 'transaction',
    compare: request.compare.map(({ key, value }) => ({
      ...{ key: Buffer.from(key), value: Buffer.from(value) },
      ...{ exists: undefined, revision: undefined, version: undefined },
    })),
    then: request.then.map(operationOf),
    otherwise: [],
  };
  trace.note(() => `range client sends ${JSON.stringify(request)} as ${idempotencyKey}`);
  const response = await call(options, {
    node: pickReady(random, nodes),
    ...delayOfOne(random, ['write', 'prepare', 'unchanged', 'decide', 'finish']),
    // A client that gives up early retries while its first attempt is in flight.
    waitMs: random.chance(0.1) ? random.between(0, delayMsMax / 4) : 2 * timeoutMs,
    run: (kv) => kv.transaction(transaction, clientContext(timeoutMs, idempotencyKey), request.ranges),
  });
  const outcome = commitOutcomeOf(response);
  trace.text(outcome);
  trace.note(() => `range client receives ${outcome} for ${JSON.stringify(request.then)}`);
  return outcome;
}

export function commitOutcomeOf(response: TransactionOutcome | undefined): CommitOutcome {
  if (response === undefined || response.type === 'unknown' || response.type === 'in_progress') return 'unknown';
  if (response.type === 'empty') return response.hasFailed === true ? 'conflict' : 'committed';
  const isInvalid = response.type === 'refused' && response.code === 'invalid_request';
  if (response.type !== 'done' && !isInvalid) return 'failed';
  if (response.type === 'done' && response.result.type === 'transaction') {
    return response.result.succeeded ? 'committed' : 'conflict';
  }
  throw new Violation('transactions', `a transaction with ranges gave ${JSON.stringify(response)}`);
}

/** May hold back the first step of one of these kinds. */
export function delayOfOne(
  random: Random,
  steps: readonly string[],
): Pick<ServiceCall<unknown>, 'intercept' | 'delayMs'> {
  let held = steps.length > 0 && random.chance(delayedShare) ? random.pick(steps) : undefined;
  return {
    // A replaced read is sent by itself, and only then can it be held back.
    intercept: (request) => (request.type === held ? { ...request } : request),
    delayMs(request) {
      const command = held !== undefined && request.type === 'write' ? decodeCommand(request.body).command : undefined;
      if ((command?.type === 'two_phase' ? command.step : request.type) !== held) return 0;
      held = undefined;
      return random.magnitude(delayMsMin, delayMsMax);
    },
  };
}

function operationOf(write: RangeWrite): Operation {
  const target = { key: Buffer.from(write.key), conditions: unconditional };
  if (write.op === 'delete') return { type: 'delete', ...target };
  return { type: 'put', ...target, value: Buffer.from(write.value), contentType: '', ttlMs: 0 };
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
