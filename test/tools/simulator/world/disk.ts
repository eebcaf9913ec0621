/**
 * A simulated node's disk, which persists across restarts. It reproduces LevelDB's measured failure modes
 * (`docs/internals/data-integrity.md`) at moments that the seed selects.
 *
 * It injects only faults that the guarantees cover:
 * - A kill keeps all data given to the operating system. The batch in flight may survive, and HIGHWATER is exact.
 * - A power cut keeps all fsynced data. HIGHWATER may be stale, torn or missing.
 * - A failed batch may or may not be on disk, and batches that are acknowledged after it are not.
 * - A stopped node's files are corrupted in ways that opening or reading must detect, or that lose nothing.
 * - A stopped node's disk is wiped.
 * - A value in a state table vanishes or reverts at any time (`rot`). Scrubbing detects that if most replicas are
 *   healthy. Detection is not immediate, so this affects only keys that no client uses.
 *
 * It omits faults that the node cannot detect:
 * - Losing acknowledged batches at the end of the log that HIGHWATER no longer covers after a power cut.
 * - Rolling HIGHWATER back together with the databases. If the identity is rolled back too, only peers detect it.
 */
import { assert } from '../../../../src/base/assert.ts';
import type { Clock } from '../../../../src/base/clock.ts';
import type { IdentityStore } from '../../../../src/core/ports/identity.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { DiskSpace } from '../../../../src/core/ports/storage.ts';
import type { DatabaseName, StateDatabase } from '../../../../src/storage/database.ts';
import type { HighWaterMark } from '../../../../src/storage/high-water.ts';
import { kindOfKey, RecordKind, valueKey, type Area } from '../../../../src/storage/format/keys.ts';
import { readDurableState } from '../../../../src/storage/recovery.ts';
import { DiskDatabase, diskError, type BatchOutcome } from './disk-database.ts';
import { corruptRecords, type CorruptionKind } from './disk-corruption.ts';
import { SimQuarantineStore } from './disk-quarantine.ts';
import { newIdentity, SimIdentity } from './disk-identity.ts';
import { DiskMark } from './disk-mark.ts';
import { DiskUsage } from './disk-usage.ts';
import { DiskRecords, type Changes, type RecordsCopy } from './disk-records.ts';

export { corruptionKinds, type CorruptionKind } from './disk-corruption.ts';

/** Chances are between 0 and 1. If all are 0, the disk is healthy. */
export interface DiskFaults {
  /** The duration of a synced batch is uniform between these two. */
  readonly fsyncMsMin: number;
  readonly fsyncMsMax: number;
  /** The chance that a batch takes `slowMs` longer. */
  readonly slowChance: number;
  readonly slowMs: number;
  /** The chance that a batch takes `stallMs` longer. */
  readonly stallChance: number;
  readonly stallMs: number;
  /** The chance that a batch fails with EIO. Half of the failed batches are present after reopening. */
  readonly failChance: number;
  /** The chance that an unsynced batch survives a power cut. Otherwise all of it is lost. */
  readonly inFlightSurvives: number;
}

/** An event for the trace. The listener adds the time. */
export type DiskEvent =
  | { readonly type: 'open'; readonly startCount: number; readonly log: number; readonly state: number }
  /** A batch was submitted. `checksum` is the CRC-32 of its keys and values. */
  | {
      readonly type: 'write';
      readonly database: DatabaseName;
      readonly keys: number;
      readonly bytes: number;
      readonly checksum: number;
    }
  | { readonly type: 'slow' | 'stall'; readonly database: DatabaseName; readonly ms: number }
  /** `left` is true if the batch is nevertheless present after reopening. */
  | { readonly type: 'failed'; readonly database: DatabaseName; readonly code: string; readonly left: boolean }
  | { readonly type: 'full'; readonly full: boolean }
  /** `log` and `state` are the numbers of batches on disk afterwards. */
  | { readonly type: 'kill'; readonly log: number; readonly state: number }
  | { readonly type: 'powerCut'; readonly log: number; readonly state: number; readonly mark: number }
  | { readonly type: 'free' | 'capacity'; readonly bytes: number }
  | { readonly type: 'emptied' }
  | { readonly type: 'damage'; readonly kind: CorruptionKind; readonly lost: string }
  | { readonly type: 'rot'; readonly partition: PartitionId };

/** The handles for one start of the node. */
export interface DiskHandles {
  readonly databases: Readonly<Record<DatabaseName, StateDatabase>>;
  readonly highWater: HighWaterMark;
  readonly identity: IdentityStore;
}

export interface SimDiskOptions {
  readonly nodeId: NodeId;
  readonly clusterName: string;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  readonly after: Clock['after'];
  /** Called for each batch and each power cut. */
  readonly faults: () => DiskFaults;
  /** How long a fault still holds the batches of a database, or all scans. */
  readonly heldMs?: (place: DatabaseName | 'reads') => number;
  /** The share of its size that the state takes on the disk. The default is 1, for no compression. */
  readonly compressedShare?: number;
  readonly onEvent?: (event: DiskEvent) => void;
}

/** Applies to failed batches, and to those in flight when the process is killed. */
const survivesChance = 0.5;
/** As in LevelDB's own log files, far fewer than the number of sequence records that are kept. */
const batchesUntilFlushMin = 4;
const batchesUntilFlushMax = 400;
/** The chance that a start becomes the state to which `rollBack` reverts. */
const copyChance = 0.5;

export class SimDisk {
  readonly #options: SimDiskOptions;
  readonly #records: Readonly<Record<DatabaseName, DiskRecords>> = {
    log: new DiskRecords('log'),
    state: new DiskRecords('state'),
  };
  readonly #mark = new DiskMark();
  #identity = newIdentity;
  readonly quarantine = new SimQuarantineStore();
  /** The content of known-tokens.json. Like the identity, it is replaced atomically. */
  knownTokens: readonly object[] | undefined;
  #copies: Readonly<Record<DatabaseName, RecordsCopy>> | undefined;
  #handles: readonly DiskDatabase[] = [];
  #full = false;
  #scanDelayMs = 0;
  readonly usage: DiskUsage;
  /** Called when a batch has reached the disk. */
  onStored: (changes: Changes) => void = () => undefined;

  constructor(options: SimDiskOptions) {
    this.#options = options;
    this.usage = new DiskUsage(this.#records, options.compressedShare ?? 1);
  }

  /**
   * Returns the handles for one start of the node. After `kill` or `cutPower`, their batches in flight never settle and
   * nothing more reaches the disk. `deliver` runs completion callbacks, so that a paused process gets them later.
   * Throws ENOSPC if the disk is full, because LevelDB and the identity both write when they are opened.
   */
  open(deliver: (event: () => void) => void = runAtOnce): DiskHandles {
    assert(!this.#isOpen(), 'one start at a time');
    if (this.#full) throw diskError('ENOSPC', 'the disk is full');
    const { log, state } = this.#records;
    for (const records of [log, state]) {
      records.keepCached();
      // LevelDB writes what it replays into a table, fsynced, before it serves anything.
      records.flushMemtable();
    }
    if (this.#chance(copyChance)) this.#copies = { log: log.copy(), state: state.copy() };
    const databases = { log: this.#open(log, deliver), state: this.#open(state, deliver) };
    this.#handles = [databases.log, databases.state];
    const isDead = (): boolean => !databases.log.isOpen();
    const { nodeId, clusterName } = this.#options;
    const identity = new SimIdentity({
      self: { nodeId, clusterName, nonce: this.#drawNonce() },
      stored: this.#identity,
      save: (content) => {
        if (!isDead()) this.#identity = content;
      },
    });
    const { startCount } = this.#identity;
    this.#emit({ type: 'open', startCount, log: log.batches(), state: state.batches() });
    return { databases, highWater: this.#mark.open(isDead), identity };
  }

  /** A partition's keys in hex, except the tombstone and empty machine state that a destroyed replica leaves. */
  recordsOf(partition: PartitionId): string[] {
    const isReplicaData = (key: string): boolean => {
      const kind = kindOfKey(Buffer.from(key, 'latin1'));
      return kind !== RecordKind.dead && kind !== RecordKind.machineState;
    };
    return [this.#records.log, this.#records.state].flatMap((records) =>
      records
        .sortedKeys()
        .filter((key) => Buffer.from(key, 'latin1').readUInt32BE(0) === partition && isReplicaData(key))
        .map((key) => Buffer.from(key, 'latin1').toString('hex')),
    );
  }

  /** The process dies. Data that was given to the operating system survives. */
  kill(): void {
    for (const handle of this.#handles) {
      if (handle.isOpen()) handle.end((written) => written || this.#chance(survivesChance));
    }
    this.#emit({ type: 'kill', ...this.#batches() });
  }

  /** Only fsynced data is certain to survive. */
  cutPower(): void {
    for (const handle of this.#handles) if (handle.isOpen()) handle.end(() => true);
    for (const records of Object.values(this.#records)) {
      if (this.#chance(this.#options.faults().inFlightSurvives)) records.keepCached();
      records.cached = undefined;
    }
    this.#mark.cutPower(this.#options.random);
    this.#emit({ type: 'powerCut', ...this.#batches(), mark: this.#mark.read()?.sequence ?? 0 });
  }

  /** While it is full, every batch that puts anything fails with ENOSPC. */
  setFull(full: boolean): void {
    if (full === this.#full) return;
    this.#full = full;
    this.#emit({ type: 'full', full });
  }

  /** What the node measures. */
  readonly space: DiskSpace = { measure: (then) => then(this.usage.freeBytes(), this.usage.totalBytes()) };

  /** Resizes the disk. Without `bytes`, it is larger than any run needs. */
  setCapacity(bytes = Infinity): void {
    this.usage.capacityBytes = Math.ceil(bytes);
    this.#emit({ type: 'capacity', bytes });
  }

  /** Another program takes all free space beyond `bytes`. Without `bytes`, it returns that space. */
  setFreeBytes(bytes = Infinity): void {
    this.usage.leftBytesMax = bytes;
    this.#emit({ type: 'free', bytes });
  }

  /** Corrupts a stopped node's disk and describes the loss. Returns undefined if no detectable loss is possible. */
  corrupt(kind: CorruptionKind): string | undefined {
    assert(!this.#isOpen(), 'a disk is corrupted only while its node is down');
    const { log, state } = this.#records;
    for (const records of [log, state]) records.keepCached();
    const lost = corruptRecords(kind, {
      log,
      state,
      marked: this.#mark.read()?.sequence ?? 0,
      copies: this.#copies,
      random: this.#options.random,
    });
    if (lost !== undefined) this.#emit({ type: 'damage', kind, lost });
    return lost;
  }

  /** The stored record of a key in the live state. */
  storedValue(partition: PartitionId, key: Buffer): Buffer | undefined {
    return this.#records.state.get(this.#valueKey(partition, key));
  }

  /** Replaces or deletes a stored value, even while the node runs. Returns false if it is not in a table yet. */
  rot(partition: PartitionId, key: Buffer, change: (stored: Buffer) => Buffer | undefined): boolean {
    const done = this.#records.state.rot(this.#valueKey(partition, key), change);
    if (done) this.#emit({ type: 'rot', partition });
    return done;
  }

  /** The area that holds the partition's current state. */
  liveArea(partition: PartitionId): Area {
    const { state } = this.#records;
    return readDurableState({ get: (key) => state.get(key.toString('latin1')) }, partition).area;
  }

  #valueKey(partition: PartitionId, key: Buffer): string {
    return valueKey(partition, this.liveArea(partition), key).toString('latin1');
  }

  wipe(): void {
    assert(!this.#isOpen(), 'a disk is wiped only while its node is down');
    for (const records of Object.values(this.#records)) records.empty();
    this.#mark.empty();
    this.#identity = newIdentity;
    this.knownTokens = undefined;
    this.quarantine.empty();
    this.#copies = undefined;
    this.#emit({ type: 'emptied' });
  }

  /** Whether the data directory belongs to no cluster. */
  isUnformed(): boolean {
    return this.#identity.formation.phase === 'unformed';
  }

  /** A real build below this feature level refuses the directory. */
  promisedLevel(): number {
    return this.#identity.levels.promised;
  }

  /** The scans that `read` starts before it returns take `delayMs`. Others take no time. */
  delayingScans<Result>(delayMs: number, read: () => Result): Result {
    this.#scanDelayMs = delayMs;
    try {
      return read();
    } finally {
      this.#scanDelayMs = 0;
    }
  }

  #open(records: DiskRecords, deliver: (event: () => void) => void): DiskDatabase {
    const { after, random, heldMs, onEvent } = this.#options;
    return new DiskDatabase({
      records,
      after,
      deliver,
      outcomeOf: (changes) => this.#outcomeOf(records.name, changes),
      onFailed: (error, left) => this.#emit({ type: 'failed', database: records.name, code: error.code, left }),
      onStored: (changes) => this.onStored(changes),
      spaceFor: (bytes) => this.usage.spaceFor(records.name, bytes),
      drawBatchesUntilFlush: () =>
        Math.round(batchesUntilFlushMin * (batchesUntilFlushMax / batchesUntilFlushMin) ** random()),
      checksums: onEvent !== undefined,
      scanDelayMs: () => this.#scanDelayMs + (heldMs?.('reads') ?? 0),
    });
  }

  #outcomeOf(database: DatabaseName, { keys, values, bytes, checksum }: Changes): BatchOutcome {
    const { random, faults, heldMs } = this.#options;
    const { fsyncMsMin, fsyncMsMax, slowChance, slowMs, stallChance, stallMs, failChance } = faults();
    this.#emit({ type: 'write', database, keys: keys.length, bytes, checksum });
    let delayMs = fsyncMsMin + random() * (fsyncMsMax - fsyncMsMin) + (heldMs?.(database) ?? 0);
    if (this.#chance(slowChance)) {
      delayMs += slowMs;
      this.#emit({ type: 'slow', database, ms: slowMs });
    }
    if (this.#chance(stallChance)) {
      delayMs += stallMs;
      this.#emit({ type: 'stall', database, ms: stallMs });
    }
    if ((this.#full || !this.usage.fits(database, bytes)) && values.some((value) => value !== undefined)) {
      return { delayMs, error: diskError('ENOSPC', `${database}: no space left`), left: false };
    }
    if (this.#chance(failChance)) {
      return { delayMs, error: diskError('EIO', `${database}: write failed`), left: this.#chance(survivesChance) };
    }
    return { delayMs, error: undefined, left: false };
  }

  #isOpen(): boolean {
    return this.#handles.some((handle) => handle.isOpen());
  }

  #batches(): { readonly log: number; readonly state: number } {
    return { log: this.#records.log.batches(), state: this.#records.state.batches() };
  }

  /** Draws no random number if the probability is 0. */
  #chance(probability: number): boolean {
    return probability > 0 && this.#options.random() < probability;
  }

  /** 32 lower-case hex digits. */
  #drawNonce(): string {
    const part = (): string => Math.floor(this.#options.random() * 2 ** 32).toString(16);
    return [part(), part(), part(), part()].map((digits) => digits.padStart(8, '0')).join('');
  }

  #emit(event: DiskEvent): void {
    this.#options.onEvent?.(event);
  }
}

function runAtOnce(event: () => void): void {
  event();
}
