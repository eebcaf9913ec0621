/** Writes the changes of a plan: as one transaction, or in parts. */
import { operationsMax, rangesMax } from '../../../api/limits.ts';
import { sleep } from '../../../base/real-timers.ts';
import { FlotillaError, type Store } from '../../../client/connect.ts';
import { hasCode } from '../../../client/flotilla-error.ts';
import { InputError } from '../../../libraries/import-export/input-error.ts';
import type { TxnOperation } from '../../../client/options.ts';
import { countOf } from '../../terminal/report.ts';
import { haveSameChanges, type Change, type Plan } from './plan.ts';

const attemptsMax = 8;
const pauseMsMax = 100;
/** A part is halved if the cluster's limits are lower. */
const partBytesMax = 1024 * 1024;
/** The most that a cluster can be configured to accept in one transaction. */
const transactionBytesMax = 64 * 1024 * 1024;

/**
 * Resolves with the plan that was committed. A mark also fails after a write that does not concern the plan, and
 * sometimes without any, so the prefix is then compared again.
 *
 * Safety: every attempt is conditional on the marks of its own comparison, and makes only the changes of the first,
 * which the user may have confirmed.
 */
export async function commitWhole(store: Store, first: Plan, compareAgain: () => Promise<Plan>): Promise<Plan> {
  let plan = first;
  for (let attempts = 1; ; attempts += 1) {
    checkCounts(plan);
    const result = await store.txn({ ranges: plan.marks, then: plan.changes.map(operationOf) }).catch(unlessContended);
    if (result?.succeeded === true) return plan;
    if (attempts === attemptsMax) {
      throw conflict(
        'Keys under the prefix kept changing, so nothing was changed. Stop the writers, or pass --no-atomic.',
      );
    }
    await sleep(Math.random() * pauseMsMax);
    plan = await compareAgain();
    if (!haveSameChanges(first, plan)) {
      throw conflict('Keys under the prefix were written after the comparison, so nothing was changed. Run it again.');
    }
  }
}

/** Throws an `InputError` if the plan has more changes or marks than any transaction. */
export function checkCounts({ changes, marks }: Plan): void {
  if (changes.length > operationsMax) {
    throw beyondLimits(
      `It has ${countOf(changes.length, 'change')}, and the limit is ${countOf(operationsMax, 'change')}.`,
    );
  }
  if (marks.length > rangesMax) throw beyondLimits('The prefix holds too much to be compared in one.');
  if (changes.reduce((sum, change) => sum + bytesOf(change), 0) > transactionBytesMax) {
    throw beyondLimits('It is larger than any cluster accepts.');
  }
}

/**
 * Throws an `InputError` if the transaction has too many bytes. That limit is a setting that no route reports, so this
 * sends the transaction. Safety: it requires a key both to exist and to be absent, so it never changes anything.
 */
export async function checkBytes(store: Store, { changes, marks }: Plan): Promise<void> {
  const [first] = changes;
  if (first === undefined) return;
  const compare = [true, false].map((exists) => ({ key: first.key, exists }));
  await store.txn({ compare, ranges: marks, then: changes.map(operationOf) }).catch(unlessContended);
}

/**
 * Each part is a transaction, on condition that its own keys are as they were compared. The deletes come last, so that
 * an interruption leaves too many keys rather than too few.
 */
export async function commitInParts(store: Store, { changes }: Plan, onDone: (count: number) => void): Promise<void> {
  const commit = async (part: readonly Change[]): Promise<void> => {
    const compare = part.map(({ key, etag }) => ({ key, etag }));
    try {
      const { succeeded } = await store.txn({ compare, then: part.map(operationOf) });
      if (!succeeded) throw conflict('A key was written after the comparison.');
      onDone(part.length);
    } catch (error) {
      if (!isTooLarge(error) || part.length === 1) throw error;
      const half = Math.ceil(part.length / 2);
      await commit(part.slice(0, half));
      await commit(part.slice(half));
    }
  };
  const ordered = changes.toSorted((one, other) => Number(one.action === 'delete') - Number(other.action === 'delete'));
  for (const part of partsOf(ordered)) await commit(part);
}

function* partsOf(changes: readonly Change[]): Generator<readonly Change[]> {
  let part: Change[] = [];
  let bytes = 0;
  for (const change of changes) {
    if (part.length === operationsMax || (part.length > 0 && bytes + bytesOf(change) > partBytesMax)) {
      yield part;
      part = [];
      bytes = 0;
    }
    part.push(change);
    bytes += bytesOf(change);
  }
  if (part.length > 0) yield part;
}

function operationOf({ key, leaf }: Change): TxnOperation {
  if (leaf === undefined) return { op: 'delete', key };
  const { value, contentType } = leaf;
  return { op: 'put', key, value, ...(contentType !== undefined && { contentType }) };
}

function bytesOf({ key, leaf }: Change): number {
  return key.length + (leaf?.value.length ?? 0);
}

/** Rethrows every error, except that of a transaction that has waited too long for the keys of another. */
function unlessContended(error: unknown): undefined {
  if (hasCode(error, 'txn_conflict')) return undefined;
  throw isTooLarge(error) ? beyondLimits(error.detail) : error;
}

function isTooLarge(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && error.status === 413;
}

function beyondLimits(finding: string): InputError {
  return new InputError(
    `The deployment does not fit in one transaction. ${finding} ` +
      'Deploy smaller prefixes, or pass --no-atomic if readers may see a part of the changes.',
  );
}

function conflict(detail: string): FlotillaError {
  return new FlotillaError({ code: 'precondition_failed', detail, outcome: 'not_applied', retryable: true });
}
