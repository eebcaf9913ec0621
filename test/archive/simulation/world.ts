/** The real backup process and reader on virtual time, with a modelled cluster and store. Each has its own wall clock. */
import { createReadStream } from 'node:fs';
import type { BackupRecord } from '../../../src/api/backup/format.ts';
import { readBackup } from '../../../src/api/backup/reader.ts';
import { ArchiveFolder } from '../../../src/archive/archive-folder.ts';
import { parseName } from '../../../src/archive/names.ts';
import { ArchiveContents } from '../../../src/archive/read/contents.ts';
import { savePoint } from '../../../src/archive/read/save-point.ts';
import { ContinuousBackup, type ContinuousBackupOptions } from '../../../src/archive/write/continuous-backup.ts';
import type { Clock } from '../../../src/base/clock.ts';
import type { Store } from '../../../src/client/connect.ts';
import { libraryHooks } from '../../../src/client/library-hooks.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';
import { confirmingPoint, dayMs, FakeCluster, scratchDirectory, stateOf } from '../fake-cluster.ts';
import { MemoryDisk } from './memory-disk.ts';

export const hourMs = 3_600_000;
export type Machine = 'node' | 'writer' | 'disk';

export class ArchiveWorld {
  readonly time = new VirtualClock();
  readonly cluster = new FakeCluster();
  /** By how much each wall clock is ahead. The reader's is right. */
  readonly aheadMs = { node: 0, writer: 0, disk: 0 };
  readonly disk = new MemoryDisk(this.#clockOf('disk'));
  /** The true time of each cut, by the time that the node gave it. */
  readonly cutAtMs = new Map<number, number>();
  readonly errors: { atMs: number; message: string }[] = [];
  confirmations = 0;
  keepMs = 7 * dayMs;
  readonly #directory = scratchDirectory();
  #clusterAtMs = this.nowMs;

  get nowMs(): number {
    return this.time.wallMs();
  }

  setClocks(machines: readonly Machine[], aheadMs: number): void {
    for (const machine of machines) this.aheadMs[machine] = aheadMs;
  }

  put(key: string, value: string, ttlMs = 0): void {
    this.#advanceCluster();
    this.cluster.put(key, value, ttlMs);
  }

  follow(options: Partial<ContinuousBackupOptions> = {}): ContinuousBackup {
    const store = {
      auth: { whoami: () => Promise.resolve() },
      confirmBackup: () => Promise.resolve((this.confirmations += 1)),
      backup: (request: object) => this.#backup(request),
      [libraryHooks]: { clusterId: () => this.cluster.clusterId },
    } as unknown as Store;
    return new ContinuousBackup(
      {
        ...{ store, location: 'archive', everyMs: hourMs, keepMs: this.keepMs, credentials: false },
        onStored: () => undefined,
        onError: ({ message }) => this.errors.push({ atMs: this.nowMs, message }),
        ...options,
      },
      { clock: this.#clockOf('writer'), openStore: () => this.disk.open() },
    );
  }

  /** Advances time by whole seconds until `work` has ended. */
  async finish<Result>(work: Promise<Result>, limitMs = 10_000): Promise<Result> {
    const state = { hasEnded: false };
    void Promise.allSettled([work]).then(() => (state.hasEnded = true));
    for (let ms = 0; ms < limitMs && !state.hasEnded; ms += 1000) await this.time.advance(1000);
    if (!state.hasEnded) throw new Error(`The call has outlasted its ${limitMs} ms.`);
    return work;
  }

  /** A program that starts a backup, sets the key `a` and ends. */
  runScript(a: string): Promise<boolean> {
    const backup = this.follow();
    this.put('a', a);
    return this.finish(backup.close());
  }

  /** Oldest first, without the marker. */
  names(kind = ''): string[] {
    return [...this.disk.files.keys()].filter((name) => parseName(name)?.kind.startsWith(kind)).toSorted();
  }

  /** By the true time. */
  ageOf(name: string): number {
    return this.nowMs - this.cutAtMs.get(parseName(name)!.timeMs)!;
  }

  contents(): Promise<ArchiveContents> {
    return ArchiveContents.of(new ArchiveFolder(this.disk.open({ hasFaults: false }), this.cluster.clusterId));
  }

  async restore(atMs?: number, { hasFaults = false } = {}) {
    const request = { clusterId: undefined, isForRestore: true, pauseTtls: true, directory: this.#directory };
    const ports = { clock: this.time, openStore: () => this.disk.open({ hasFaults }) };
    const point = await confirmingPoint(atMs, (timeMs) => savePoint('archive', { ...request, atMs: timeMs }, ports));
    const records: BackupRecord[] = [];
    await readBackup(createReadStream(point.path), { onRecords: (batch) => void records.push(...batch) });
    return { ...point, state: stateOf(records) };
  }

  async *#backup(request: object): AsyncGenerator<Buffer> {
    this.#advanceCluster();
    let timeMs = this.nowMs + this.aheadMs.node;
    while (this.cutAtMs.has(timeMs)) timeMs += 1;
    this.cutAtMs.set(timeMs, this.nowMs);
    // The model counts 1 ms for a cut.
    this.cluster.wallMs = timeMs - 1;
    yield* this.cluster.backup(request);
  }

  #advanceCluster(): void {
    this.cluster.pass(this.nowMs - this.#clusterAtMs);
    this.#clusterAtMs = this.nowMs;
  }

  #clockOf(machine: Machine): Clock {
    return {
      monotonicMs: () => this.time.monotonicMs(),
      wallMs: () => this.nowMs + this.aheadMs[machine],
      after: (delayMs, callback) => this.time.after(delayMs, callback),
    };
  }
}
