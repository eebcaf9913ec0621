/** Finds violations on one key that hold in every order, and therefore need no search. */
import { wrongExpiry } from './expiry.ts';
import { isRefused, Kind, type Completed, type Puts } from './completed.ts';
import type { Contradiction, Operation } from './types.ts';

/** `completed` is in call order. `puts` also covers those of unknown outcome, by value. */
export function contradiction(
  completed: readonly Completed[],
  puts: ReadonlyMap<string, Puts>,
): Contradiction | undefined {
  return (
    unwrittenRead(completed, puts) ??
    wrongRevision(completed, puts) ??
    staleRead(completed, puts) ??
    wrongRejection(completed) ??
    wrongExpiry(completed, puts)
  );
}

/** A write that was rejected although its own response shows that its condition held, or the reverse. */
function wrongRejection(completed: readonly Completed[]): Contradiction | undefined {
  for (const { operation, return: returned } of completed) {
    const { condition, output } = operation;
    if (condition === undefined || output === null) continue;
    const { revision: wanted } = condition;
    const alone = (reason: string): Contradiction => ({ reason, operations: [operation], at: returned });
    if (isRefused(output)) {
      const held = wanted === 'any' ? output.refused !== null : wanted === output.refused;
      if (held) return alone('a write was rejected although its condition held');
    } else if ('created' in output && output.created !== (wanted === null)) {
      return alone('a write was applied although its condition did not hold');
    }
  }
  return undefined;
}

/** A get that returned a value before any put of it had begun. */
function unwrittenRead(completed: readonly Completed[], puts: ReadonlyMap<string, Puts>): Contradiction | undefined {
  for (const { operation, kind, return: returned } of completed) {
    if (kind !== Kind.seesValue) continue;
    const first = puts.get(valueRead(operation))?.first;
    if (first === undefined) {
      return { reason: 'a get returned a value that no put could have written', operations: [operation], at: returned };
    }
    if (first.call <= returned) continue;
    return { reason: 'a get returned a value before it was written', operations: [operation, first], at: returned };
  }
  return undefined;
}

/** Each revision belongs to one write, and a get must report the revision of the write that it saw. */
function wrongRevision(completed: readonly Completed[], puts: ReadonlyMap<string, Puts>): Contradiction | undefined {
  const writers = new Map<number, Completed>();
  for (const put of completed) {
    if (put.kind !== Kind.writes || put.revision === undefined) continue;
    const other = writers.get(put.revision);
    if (other !== undefined) return twoRevisions(`revision ${put.revision} was assigned to two writes`, put, other);
    writers.set(put.revision, put);
  }
  const readers = new Map<number, Completed>();
  for (const get of completed) {
    const { revision } = get;
    if (get.kind !== Kind.seesValue || revision === undefined) continue;
    const writer = writers.get(revision);
    const other = writer ?? readers.get(revision);
    if (other === undefined) readers.set(revision, get);
    else if (other.value !== get.value)
      return twoRevisions(`revision ${revision} has two different values`, get, other);
    const put = writer?.operation ?? puts.get(valueRead(get.operation))?.firstWithoutRevision;
    if (put !== undefined && put.call <= get.return) continue;
    const reason = `no put of that value could have had revision ${revision} by then`;
    return { reason, operations: [get.operation], at: get.return };
  }
  return undefined;
}

function twoRevisions(reason: string, one: Completed, other: Completed): Contradiction {
  return { reason, operations: [one.operation, other.operation], at: Math.max(one.return, other.return) };
}

/** A get of a value that was overwritten or deleted between the return of its last put and the call of the get. */
function staleRead(completed: readonly Completed[], puts: ReadonlyMap<string, Puts>): Contradiction | undefined {
  const changes = completed.filter(({ kind }) => kind === Kind.writes || kind === Kind.removes);
  /** For each change, the one that returned first among it and those called later. */
  const firstDone = [...changes];
  for (let index = changes.length - 2; index >= 0; index -= 1) {
    const [one, later] = [firstDone[index], firstDone[index + 1]];
    if (one !== undefined && later !== undefined && later.return < one.return) firstDone[index] = later;
  }
  for (const { operation, kind, call, return: returned } of completed) {
    if (kind !== Kind.seesValue) continue;
    const written = puts.get(valueRead(operation))?.returned ?? Infinity;
    const change = firstDone[firstCalledAfter(changes, written)];
    if (change === undefined || change.return >= call) continue;
    const reason = 'a get returned a value that had already been overwritten or deleted';
    return { reason, operations: [operation, change.operation], at: returned };
  }
  return undefined;
}

/** The index of the first operation that was called after `time`. */
function firstCalledAfter(byCall: readonly Completed[], time: number): number {
  let [from, to] = [0, byCall.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if ((byCall[middle]?.call ?? Infinity) > time) to = middle;
    else from = middle + 1;
  }
  return from;
}

function valueRead({ output }: Operation): string {
  return output !== null && 'value' in output ? output.value : '';
}
