import { buffer } from 'node:stream/consumers';
import type { BackupHeader, BackupRecord } from '../../../src/api/backup/format.ts';
import { writeBackup } from '../../../src/api/backup/writer.ts';

export const sampleHeader: BackupHeader = {
  id: '0123456789abcdef0123456789abcdef',
  clusterId: 'fedcba9876543210fedcba9876543210',
  createdAt: '2026-01-02T03:04:05.000Z',
  generation: 1,
  revisions: [7, 9],
  keysMax: 3,
  bytesMax: 100,
};

export function record(key: string, value: string, more: Partial<BackupRecord> = {}): BackupRecord {
  return { key: Buffer.from(key), value: Buffer.from(value), contentType: '', ttlMs: 0, ...more };
}

/** The bytes of a backup file with these records. */
export function backupOf(records: readonly BackupRecord[], header: Partial<BackupHeader> = {}): Promise<Buffer> {
  return buffer(writeBackup({ header: { ...sampleHeader, ...header }, batches: [records] }));
}
