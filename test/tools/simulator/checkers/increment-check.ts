/** Checks that an increment turns an earlier backup into the full backup of its own instant. */
import type { BackupRecord } from '../../../../src/api/backup/format.ts';
import { logTimesAt, type Position } from '../../../../src/api/backup/position.ts';

export interface BackupContents {
  readonly position: Position;
  readonly records: readonly BackupRecord[];
}

/** Says how the result differs from `full`, or returns undefined. `changes` are from the same cut as `full`. */
export function findDifference(
  base: BackupContents,
  changes: readonly BackupRecord[],
  full: BackupContents,
): string | undefined {
  const timeAtBase = logTimesAt(base.position);
  const timeAtEnd = logTimesAt(full.position);
  const folded = new Map<string, string>();
  for (const record of base.records) {
    const ttlMs = record.ttlMs - (timeAtEnd(record.key) - timeAtBase(record.key));
    if (record.ttlMs === 0) folded.set(nameOf(record), describe(record));
    else if (ttlMs > 0) folded.set(nameOf(record), describe({ ...record, ttlMs }));
  }
  for (const record of changes) {
    if (record.deleted === true) folded.delete(nameOf(record));
    else folded.set(nameOf(record), describe(record));
  }
  const expected = new Map(full.records.map((record) => [nameOf(record), describe(record)]));
  const name = [...folded.keys(), ...expected.keys()].find((one) => folded.get(one) !== expected.get(one));
  return name && `restores ${name} as ${folded.get(name) ?? 'absent'}, but it is ${expected.get(name) ?? 'absent'}`;
}

function nameOf({ key }: BackupRecord): string {
  return Buffer.from(key).toString('latin1');
}

function describe({ value, contentType, ttlMs }: BackupRecord): string {
  return JSON.stringify({ value: Buffer.from(value).toString('latin1'), contentType, ttlMs });
}
