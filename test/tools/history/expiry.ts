/** Checks TTLs in log time: a value never vanishes before its expiry time, and is never returned from then on. */
import { Kind, type Completed, type Puts } from './completed.ts';
import type { Contradiction, Operation } from './types.ts';

/**
 * The earliest log time at which each value may vanish, by value number. If no response reports a put's expiry time,
 * its value may vanish at any time. That can miss a violation, but never reports a false one.
 */
export function expiryTimes(operations: readonly Operation[], puts: ReadonlyMap<string, Puts>): Float64Array {
  const expiryByValue = new Float64Array(puts.size).fill(Infinity);
  const reported = reportedByReads(operations);
  for (const operation of operations) {
    if (operation.op !== 'put' || operation.ttl === undefined) continue;
    const ofValue = puts.get(operation.input ?? '');
    if (ofValue === undefined) continue;
    const expiry = expiryOf(operation) ?? (ofValue.count === 1 ? reported.get(operation.input ?? '') : undefined);
    expiryByValue[ofValue.value] = Math.min(expiryByValue[ofValue.value] ?? Infinity, expiry ?? -Infinity);
  }
  return expiryByValue;
}

function reportedByReads(operations: readonly Operation[]): Map<string, number> {
  const reported = new Map<string, number>();
  for (const { output } of operations) {
    if (output !== null && 'value' in output && output.expiresAt !== undefined)
      reported.set(output.value, output.expiresAt);
  }
  return reported;
}

/** Finds a get of an expired value, a TTL that appeared or vanished, or a revision with two expiry times. */
export function wrongExpiry(
  completed: readonly Completed[],
  puts: ReadonlyMap<string, Puts>,
): Contradiction | undefined {
  const byRevision = new Map<number, Completed>();
  for (const one of completed) {
    const { operation, kind, revision, return: returned } = one;
    const expiresAt = expiryOf(operation);
    if (expiresAt === undefined) continue;
    const alone = (reason: string): Contradiction => ({ reason, operations: [operation], at: returned });
    if (kind === Kind.seesValue && expiresAt !== 0 && operation.at !== undefined && operation.at >= expiresAt) {
      return alone(`a get returned a value that had expired ${operation.at - expiresAt} ms earlier in log time`);
    }
    const { output } = operation;
    const put =
      kind === Kind.writes ? operation : onlyPut(puts, output !== null && 'value' in output ? output.value : '');
    if (put !== undefined && (put.ttl === undefined) !== (expiresAt === 0)) {
      return alone(expiresAt === 0 ? 'a value lost its TTL' : 'a value written without a TTL has an expiry time');
    }
    if (revision === undefined) continue;
    const other = byRevision.get(revision);
    if (other === undefined) byRevision.set(revision, one);
    else if (expiryOf(other.operation) !== expiresAt) {
      const at = Math.max(returned, other.return);
      return { reason: 'the expiry time of a revision changed', operations: [operation, other.operation], at };
    }
  }
  return undefined;
}

function onlyPut(puts: ReadonlyMap<string, Puts>, value: string): Operation | undefined {
  const ofValue = puts.get(value);
  return ofValue?.count === 1 ? ofValue.first : undefined;
}

function expiryOf({ output }: Operation): number | undefined {
  return output !== null && 'expiresAt' in output ? output.expiresAt : undefined;
}
