/** The backups that a run restores. They are given as records, because decompression does not run on virtual time. */
import type { BackupHeader, BackupRecord } from '../../../../../src/api/backup/format.ts';
import type { BackupSummary } from '../../../../../src/api/backup/reader.ts';
import type { Random } from '../../random.ts';

export interface BackupFile {
  readonly header: BackupHeader;
  readonly records: readonly BackupRecord[];
  /** False if its checksum is wrong, which a reader finds only after the last record. */
  readonly isIntact: boolean;
}

/** No other client uses keys with this prefix. */
export const restoredPrefix = 'restored/';

/** All files take their keys from these, so that one file has some keys of another and lacks some. */
export const restoredKeys: readonly string[] = Array.from({ length: 16 }, (_, number) => `${restoredPrefix}${number}`);

/** Outlasts every run. */
const ttlMs = 24 * 3_600_000;
/** Two such values exceed one import entry, so the first is imported before the file has been verified. */
export const bulkyValueBytes = 32 * 1024;

export function drawFile(random: Random, name: string): BackupFile {
  const keys = random.shuffle(restoredKeys).slice(0, random.whole(4, restoredKeys.length));
  const records = keys.map((key): BackupRecord => ({
    key: Buffer.from(key),
    value: Buffer.from(`${key} of ${name}`),
    contentType: random.pick(['', 'text/plain']),
    ttlMs: random.chance(0.2) ? ttlMs : 0,
  }));
  const source = { clusterId: 'source', createdAt: '2026-01-01T00:00:00Z', generation: random.whole(1, 5) };
  const header = { id: random.hex(32), ...source, revisions: [], keysMax: records.length, bytesMax: 0 };
  return { header, records, isIntact: true };
}

/** With `isBulky`, it begins with two large values of one partition. */
export function drawCorruptFile(random: Random, isBulky: boolean): BackupFile {
  const file = drawFile(random, 'a corrupt file');
  const bulky = (isBulky ? ['a', 'b'] : []).map((name): BackupRecord => ({
    key: Buffer.from(`${restoredPrefix}{bulky}${name}`),
    value: Buffer.alloc(bulkyValueBytes, name),
    contentType: '',
    ttlMs: 0,
  }));
  return { ...file, records: [...bulky, ...file.records], isIntact: false };
}

export function summaryOf({ header, records }: BackupFile): BackupSummary {
  const largest = { keyBytes: 0, valueBytes: 0, contentTypeBytes: 0 };
  return { header, keys: records.length, bytes: 0, leasedKeys: 0, sha256: '', largest };
}
