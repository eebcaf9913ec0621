/** Verifies and counts any record of an area. Snapshots and digests scan a whole area and pass each record here. */
import { expiryFamily } from '../format/expiry-record.ts';
import { keyPrefixBytes, partitionOfKey } from '../format/keys.ts';
import type { AreaCounts, RecordFamily } from '../format/record-family.ts';
import { corruptRecord } from '../format/sealing.ts';
import { valueFamily } from '../format/value-record.ts';
import { familiesOf } from '../system-tables/system-table.ts';
import { systemTables } from '../system-tables/table-list.ts';

export const recordFamilies: readonly RecordFamily[] = [valueFamily, expiryFamily, ...systemTables.flatMap(familiesOf)];

/** Throws a StorageCorruption if the record is corrupt or belongs to no family. */
export function areaCounts(key: Buffer, value: Buffer): AreaCounts {
  for (const { prefix, verify } of recordFamilies) if (hasPrefix(key, prefix)) return verify(key, value);
  throw corruptRecord(partitionOfKey(key), 'state record', `is in unknown key space ${key[keyPrefixBytes]}`);
}

function hasPrefix(key: Buffer, prefix: Buffer): boolean {
  for (let at = 0; at < prefix.length; at += 1) if (key[keyPrefixBytes + at] !== prefix[at]) return false;
  return true;
}

export function addCounts(one: AreaCounts, other: AreaCounts): AreaCounts {
  const sum = { ...one, keys: one.keys + other.keys, bytes: one.bytes + other.bytes };
  sum.expiring += other.expiring;
  for (const { counter } of systemTables) if (counter !== undefined) sum[counter] += other[counter];
  return sum;
}

/** Equal counts have equal descriptions, and no others do. */
export function describeCounts(counts: AreaCounts): string {
  const rows = systemTables.flatMap(({ name, counter }) => (counter ? `${counts[counter]} ${name} records` : []));
  return [`${counts.keys} keys of ${counts.bytes} bytes`, `${counts.expiring} with a TTL`, ...rows].join(', ');
}
