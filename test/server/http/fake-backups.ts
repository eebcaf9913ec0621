import type { BackupRecord } from '../../../src/api/backup/format.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { BackupBackend, CutRequest } from '../../../src/server/service/backup/backup-service.ts';
import type { TakenCut } from '../../../src/server/service/backup/running-backup.ts';
import type { BackupPage } from '../../../src/server/service/backup/messages.ts';
import type { Refusal } from '../../../src/server/service/refusal.ts';

/** Cuts of one partition, which has one record per page. */
export class FakeBackups implements BackupBackend {
  records: readonly BackupRecord[] = [];
  /** How many keys the partition claims to have, if not as many as it has. */
  keys: number | undefined;
  refusal: Refusal | undefined;
  /** Runs before each page, and may replace it. */
  beforePage: (position: number) => Promise<Refusal | undefined> = () => Promise.resolve(undefined);
  readonly requests: CutRequest[] = [];
  readonly open = new Set<TakenCut>();
  successes = 0;
  storedAt = 0;
  isContinuous = false;
  readonly holds: number[] = [];

  async takeCut(request: CutRequest): Promise<TakenCut | Refusal> {
    this.requests.push(request);
    if (this.refusal !== undefined) return this.refusal;
    const keys = this.keys ?? this.records.length;
    const cut: TakenCut = {
      id: 'b'.repeat(32),
      partitions: [{ partition: 1 as PartitionId, generation: 2, index: 7, keys, bytes: 0 }],
      marks: [{ partition: 1, hashFrom: 0, generation: 2, index: 7, fingerprint: 1, logTime: 1 }],
      findChanges: async () => [{ partition: 1 as PartitionId, keys }],
      page: async (_, from) => (await this.beforePage(from.length)) ?? this.#page(from.length),
      release: () => void this.open.delete(cut),
    };
    this.open.add(cut);
    return cut;
  }

  holdLog(_: unknown, forMs: number): void {
    this.holds.push(forMs);
  }

  announceStored(at: number): void {
    this.storedAt = at;
  }

  noteContinuousRequest(): void {
    this.isContinuous = true;
  }

  announceSuccess(): void {
    this.successes += 1;
  }

  #page(position: number): BackupPage {
    const next = position + 1 < this.records.length ? Buffer.alloc(position + 1) : null;
    return { type: 'page', records: this.records.slice(position, position + 1), expired: 0, leased: 0, next };
  }
}
