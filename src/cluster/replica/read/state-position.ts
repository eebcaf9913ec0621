/**
 * When a key expires, for a read that must show one instant of several partitions.
 *
 * A key expires with the first entry whose log time has reached the end of its TTL. A locked key is the exception: its
 * transaction has found it alive, and may still commit, so it expires only once it is unlocked.
 */
import { isExpired, type StatePosition, type StateReader, type StateWrite } from '../../../core/kv/types.ts';
import type { ChangePoint } from '../change-log.ts';

/** Safety: a prepare removes the expired keys that it locks, so no locked key had expired by the time of the oldest. */
export function positionOf(
  state: Pick<StateReader, 'transactions'>,
  { generation, index }: ChangePoint,
  appliedTime: number,
): StatePosition {
  let logTime = appliedTime;
  const table = state.transactions();
  if (table.hasLocks) for (const [, { at }] of table.locks()) logTime = Math.min(logTime, at);
  return { generation, index, logTime };
}

/** The writes with which a view of this state shows the locked keys whose TTL has ended. */
export function keepLockedKeys(state: StateReader, appliedTime: number): StateWrite[] {
  return [...state.transactions().locks()].flatMap(([name]): StateWrite[] => {
    const key = Buffer.from(name, 'latin1');
    const header = state.header(key);
    const record = header !== undefined && isExpired(header, appliedTime) ? state.get(key) : undefined;
    if (record === undefined) return [];
    return [{ type: 'put', key, record: { ...record, expiresAt: appliedTime + 1 }, expiresBefore: record.expiresAt }];
  });
}
