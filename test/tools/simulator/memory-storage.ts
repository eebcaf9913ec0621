/**
 * In-memory storage for tests and the simulator. It runs the production formats, write ordering and recovery over two
 * maps. The caller controls when a batch becomes durable, when one fails, and when the power fails.
 */
import { assert } from '../../../src/base/assert.ts';
import { defaults, type StorageConfig } from '../../../src/config/config.ts';
import type { Clock } from '../../../src/base/clock.ts';
import {
  inChunks,
  type DatabaseBatch,
  type DatabaseName,
  type DatabaseRecord,
  type DatabaseSnapshot,
  type ScanRange,
  type StateDatabase,
} from '../../../src/storage/database.ts';
import { type NodeStorageOptions, openNodeStorage } from '../../../src/storage/node-storage.ts';
import type { HighWaterMark, HighWaterPosition } from '../../../src/storage/high-water.ts';
import type { OfflineStorage } from '../../../src/storage/forced-recovery.ts';

/**
 * The default settings, with caches that still hold tens of thousands of keys. Allocating the default 176 MiB makes V8
 * run a full garbage collection at every start of a node.
 */
export const smallCacheConfig = {
  ...defaults.storage,
  headerCacheBytes: defaults.storage.headerCacheBytes / 64,
  valueCacheBytes: defaults.storage.valueCacheBytes / 4,
};

export interface MemoryStorageOptions {
  /** If true, each batch becomes durable in a later microtask. Otherwise it waits for `completeBatch`. */
  readonly automatic: boolean;
  readonly config?: StorageConfig;
  readonly startCount?: number;
  /** Default: real timers. */
  readonly after?: Clock['after'];
  readonly afterTurn?: NodeStorageOptions['afterTurn'];
  readonly snapshotResumeMs?: number;
  readonly onFailure?: (error: unknown) => void;
  readonly prefetch?: NodeStorageOptions['prefetch'];
}

/** Keys are Latin-1, one character per byte. */
export type MemoryRecords = Readonly<Record<DatabaseName, Map<string, Buffer>>>;

export interface MemoryStorage extends OfflineStorage {
  hasBatchInFlight(database: DatabaseName): boolean;
  /** Makes the batch in flight durable. Resolves once its `onDurable` callbacks have run. */
  completeBatch(database: DatabaseName): Promise<void>;
  /** Fails the batch in flight. Resolves once `onFailure` has run. */
  failBatch(database: DatabaseName, error: Error): Promise<void>;
  /** Simulates a power failure: stops this storage and returns a new one with only the durable data. */
  crash(overrides?: Partial<MemoryStorageOptions>): Promise<MemoryStorage>;
  /** Like `crash`, but leaves this storage running. */
  openCopy(overrides?: Partial<MemoryStorageOptions>): Promise<MemoryStorage>;
  /** The simulated disk. Tests corrupt it between a crash and the next open. */
  readonly records: MemoryRecords;
}

interface Disk {
  readonly records: MemoryRecords;
  mark: HighWaterPosition | undefined;
}

export async function openMemoryStorage(options: MemoryStorageOptions): Promise<MemoryStorage> {
  return open(options, { records: { log: new Map(), state: new Map() }, mark: undefined });
}

async function open(options: MemoryStorageOptions, disk: Disk): Promise<MemoryStorage> {
  const { records } = disk;
  const databases = {
    log: new MemoryDatabase(records.log, options.automatic),
    state: new MemoryDatabase(records.state, options.automatic),
  };
  const highWater: HighWaterMark = {
    read: () => disk.mark,
    write: (mark) => {
      disk.mark = mark;
    },
    close: () => undefined,
  };
  const storage = await openNodeStorage({
    databases,
    highWater,
    config: options.config ?? smallCacheConfig,
    startCount: options.startCount ?? 1,
    after: options.after ?? afterRealTime,
    afterTurn: options.afterTurn,
    snapshotResumeMs: options.snapshotResumeMs,
    prefetch: options.prefetch,
    onFailure: options.onFailure ?? throwFailure,
  });
  const openCopy = (overrides: Partial<MemoryStorageOptions> = {}): Promise<MemoryStorage> => {
    const copy = { log: new Map(records.log), state: new Map(records.state) };
    return open({ ...options, ...overrides }, { records: copy, mark: disk.mark });
  };
  return {
    prefetcher: storage.prefetcher,
    partitions: () => storage.partitions(),
    createGroup: (partition, replicaId) => storage.createGroup(partition, replicaId),
    dead: (partition) => storage.dead(partition),
    destroyGroup: (partition, removed) => storage.destroyGroup(partition, removed),
    forceRecovery: (groups) => storage.forceRecovery(groups),
    group: (partition) => storage.group(partition),
    log: (partition) => storage.log(partition),
    state: (partition) => storage.state(partition),
    expiringKeys: (partition, range) => storage.expiringKeys(partition, range),
    values: (partition, range) => storage.values(partition, range),
    rememberedResults: (partition, range) => storage.rememberedResults(partition, range),
    leaseIndex: (partition, table, range) => storage.leaseIndex(partition, table, range),
    leaseRows: (partition, table, range) => storage.leaseRows(partition, table, range),
    appendLog: (write, onDurable) => storage.appendLog(write, onDurable),
    stageState: (partition, writes, machineState, configuration, kept) =>
      storage.stageState(partition, writes, machineState, configuration, kept),
    keptChanges: (partition, index) => storage.keptChanges(partition, index),
    durableAppliedIndex: (partition) => storage.durableAppliedIndex(partition),
    reclaimLog: (partition) => storage.reclaimLog(partition),
    tableBytes: (partition) => storage.tableBytes(partition),
    openSnapshot: (partition) => storage.openSnapshot(partition),
    openView: (partition) => storage.openView(partition),
    openRangeView: (partition, options) => storage.openRangeView(partition, options),
    openBarrier: (partition, index) => storage.openBarrier(partition, index),
    beginSnapshot: (partition, onProgress) => storage.beginSnapshot(partition, onProgress),
    resumeSnapshot: (partition, onProgress) => storage.resumeSnapshot(partition, onProgress),
    stageSnapshotChunk: (partition, records) => storage.stageSnapshotChunk(partition, records),
    completeSnapshot: (...snapshot) => storage.completeSnapshot(...snapshot),
    flush: () => storage.flush(),
    pendingBytes: () => storage.pendingBytes(),
    stagedBytes: () => storage.stagedBytes(),
    close: () => storage.close(),
    hasBatchInFlight: (name) => databases[name].hasBatchInFlight(),
    completeBatch: (name) => databases[name].settle(undefined),
    failBatch: (name, error) => databases[name].settle(error),
    crash: (overrides) => {
      databases.log.cutOff();
      databases.state.cutOff();
      return openCopy(overrides);
    },
    openCopy,
    records,
  };
}

interface InFlightBatch {
  readonly apply: () => void;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class MemoryDatabase implements StateDatabase {
  readonly #records: Map<string, Buffer>;
  readonly #automatic: boolean;
  #inFlight: InFlightBatch | undefined;
  #dead = false;

  constructor(records: Map<string, Buffer>, automatic: boolean) {
    this.#records = records;
    this.#automatic = automatic;
  }

  get(key: Buffer): Buffer | undefined {
    const value = this.#records.get(key.toString('latin1'));
    return value === undefined ? undefined : Buffer.from(value);
  }

  batch(): DatabaseBatch {
    const changes: [key: string, value: Buffer | undefined][] = [];
    return {
      put: (key, value) => void changes.push([key.toString('latin1'), Buffer.from(value)]),
      delete: (key) => void changes.push([key.toString('latin1'), undefined]),
      write: () => this.#write(changes),
    };
  }

  scan(range: ScanRange): AsyncIterable<readonly [Buffer, Buffer]> {
    return scanRecords(this.#records, range);
  }

  scanChunks(range: ScanRange): AsyncIterable<readonly DatabaseRecord[]> {
    return inChunks(this.scan(range));
  }

  snapshot(): DatabaseSnapshot {
    // A shallow copy is enough, because batches replace values and never modify them.
    const copy = new Map(this.#records);
    return {
      get: (key) => copy.get(key.toString('latin1')),
      scan: (range) => scanRecords(copy, range),
      scanChunks: (range) => inChunks(scanRecords(copy, range)),
      close: async () => copy.clear(),
    };
  }

  async approximateBytes(from: Buffer, to: Buffer): Promise<number> {
    return select(this.#records, { from, to }).reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  }

  async close(): Promise<void> {
    this.#dead = true;
  }

  hasBatchInFlight(): boolean {
    return this.#inFlight !== undefined;
  }

  async settle(error: Error | undefined): Promise<void> {
    const batch = this.#inFlight;
    assert(batch !== undefined, 'a batch is in flight');
    this.#inFlight = undefined;
    if (error === undefined) batch.apply();
    await new Promise<void>((settled) => {
      if (error === undefined) batch.resolve();
      else batch.reject(error);
      // The storage's own continuation was registered first, so it has run when this one does.
      queueMicrotask(() => queueMicrotask(settled));
    });
  }

  /** Discards the batch in flight and all later ones. */
  cutOff(): void {
    this.#dead = true;
    this.#inFlight = undefined;
  }

  #write(changes: readonly [string, Buffer | undefined][]): Promise<void> {
    assert(this.#inFlight === undefined, 'one batch is in flight at a time');
    const apply = (): void => {
      for (const [key, value] of changes) {
        if (value === undefined) this.#records.delete(key);
        else this.#records.set(key, value);
      }
    };
    return new Promise((resolve, reject) => {
      if (this.#dead) return;
      this.#inFlight = { apply, resolve, reject };
      if (!this.#automatic) return;
      queueMicrotask(() => {
        if (this.#inFlight !== undefined) void this.settle(undefined);
      });
    });
  }
}

async function* scanRecords(
  records: ReadonlyMap<string, Buffer>,
  range: ScanRange,
): AsyncGenerator<readonly [Buffer, Buffer]> {
  yield* select(records, range);
}

/** Returns a copy, so that writes during the iteration do not affect it. */
function select(records: ReadonlyMap<string, Buffer>, range: ScanRange): (readonly [Buffer, Buffer])[] {
  const from = range.from.toString('latin1');
  const to = range.to.toString('latin1');
  // Latin-1 strings compare as their bytes do.
  const chosen = [...records].filter(([key]) => key >= from && key <= to);
  chosen.sort(([one], [other]) => (one < other ? -1 : 1));
  if (range.reverse === true) chosen.reverse();
  return chosen.slice(0, range.limit).map(([key, value]) => [Buffer.from(key, 'latin1'), Buffer.from(value)]);
}

const afterRealTime: Clock['after'] = (delayMs, callback) => {
  const timer = setTimeout(callback, delayMs);
  return () => clearTimeout(timer);
};

function throwFailure(error: unknown): void {
  throw error;
}
