/**
 * Evaluates one partition's share of a read-only transaction without a log entry, and reports whether its keys have
 * changed since an earlier observation. `server/service/transactions/read-only.ts` has the protocol.
 *
 * Safety: like any read, it waits until no transaction locks its keys, and until expired keys are removed. It then sees
 * all of them at one applied index.
 */
import { anyCommand } from '../../../core/kv/commands/table.ts';
import type { TransactionCommand } from '../../../core/kv/commands/transaction.ts';
import { EntryEffects } from '../../../core/kv/entry-effects.ts';
import { servesCommand } from '../../../core/kv/moved-keys.ts';
import { isRestoring } from '../../../core/kv/restore-record.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import { isExpired, type CommandResult, type StateReader, type Trial } from '../../../core/kv/types.ts';
import type { ChangeLog, ChangePoint } from '../change-log.ts';
import type { ObservedVersions, ReplicaOutcome } from '../outcomes.ts';
import type { CollectQuery, Waiting } from '../pending.ts';
import { removeExpired } from './expired-keys.ts';
import type { RangeReadsOptions } from './range-reads.ts';

export interface AtomicReadOptions extends Pick<
  RangeReadsOptions,
  'state' | 'now' | 'outcomes' | 'point' | 'range' | 'locks' | 'propose'
> {
  readonly changes: Pick<ChangeLog, 'read'>;
}

/** A read claims no keys, so transactions that lock them in turn could starve it. It then gets the result `locked`. */
const lockWaitsMax = 2;
/** The most log that is searched for writes of an absent key. More counts as a change. */
const searchBytesMax = 256 * 1024;

export function collect(
  options: AtomicReadOptions,
  query: CollectQuery,
  read: Waiting<ReplicaOutcome>,
  lockWaits = 0,
): void {
  const { state, now, outcomes, locks, point } = options;
  if (!servesCommand(options.range(), query.share)) return read.answer(outcomes.moved());
  if (isRestoring(state.restoreRecord())) return read.answer(outcomes.restoring());
  const logTime = now();
  const keys = anyCommand.keys(query.share);
  const locked = keys.find((key) => state.transactions().isLocked(key));
  if (locked !== undefined) {
    if (lockWaits === lockWaitsMax) return read.answer(outcomes.done({ type: 'locked' }, logTime));
    return locks.whenUnlocked(locked, read, () => collect(options, query, read, lockWaits + 1));
  }
  const expired = keys.flatMap((key) => {
    const header = state.header(key);
    return header !== undefined && isExpired(header, logTime) ? { key, ...header } : [];
  });
  if (expired.length > 0) {
    return removeExpired(options, expired, read.deadlineAt, (failure) => {
      if (failure === undefined) collect(options, query, read, lockWaits);
      else read.answer(failure);
    });
  }
  const result = evaluate(state, query, logTime);
  if (result.type !== 'prepared') return read.answer(outcomes.done(result, logTime));
  const current = observe(state, point(), keys);
  const isUnchanged = query.previous !== undefined && !hasChanged(options, keys, { previous: query.previous, current });
  const collected = { isUnchanged, ...current };
  read.answer({ collected, type: 'done', origin: outcomes.origin(), result, logTime, replayed: false });
}

/** `state` is applied up to `point`. It may be outdated, and its keys may be locked or expired. */
export function observe(state: StateReader, point: ChangePoint, keys: readonly Uint8Array[]): ObservedVersions {
  const versions: number[] = [];
  for (const key of keys) {
    const header = state.header(key);
    versions.push(header?.revision ?? 0, header?.expiresAt ?? 0);
  }
  return { generation: point.generation, index: point.index, versions };
}

/** Reports what a prepare would, but loads no value if they exceed the limit together. */
export function evaluate(state: StateReader, { share, readBytesMax }: CollectQuery, logTime: number): CommandResult {
  const entry = new EntryEffects(state, { revision: 0, generation: 0, logTime }, 0);
  const run = (compare: TransactionCommand['compare'], then: TransactionCommand['then']): Trial =>
    anyCommand.apply(entry, { type: 'transaction', compare, then, otherwise: [] }) as Trial;
  const holds = run(share.compare, []).succeeded;
  const then = holds ? share.then : [];
  const bytes = [...then, ...share.otherwise].reduce((sum, { key }) => sum + entry.valueBytes(key), 0);
  if (bytes > readBytesMax) return { type: 'result_too_large' };
  return { type: 'prepared', revision: 0, holds, then: run([], then), otherwise: run([], share.otherwise) };
}

/**
 * Safety: a revision never returns, so a present key with the same one was not written in between. An absent key may
 * have been written and deleted again, which only the log shows. History that is not available counts as a change.
 */
function hasChanged(
  { changes }: AtomicReadOptions,
  keys: readonly Uint8Array[],
  { previous, current }: { readonly previous: ObservedVersions; readonly current: ObservedVersions },
): boolean {
  if (previous.generation !== current.generation || previous.index > current.index) return true;
  if (current.versions.some((version, at) => version !== previous.versions[at])) return true;
  const absent = new Set(keys.filter((_, at) => current.versions[2 * at] === 0).map(lockName));
  if (absent.size === 0 || previous.index === current.index) return false;
  const history = changes.read(previous, searchBytesMax);
  if (history.type === 'too_old' || history.through.index < current.index) return true;
  return history.entries.some((entry) => entry.changes.some(({ key }) => absent.has(lockName(key))));
}
