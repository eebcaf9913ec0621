import { assert } from '../../base/assert.ts';
import type { Scratch } from '../../base/bytes.ts';
import { emptyMachineState } from '../../core/kv/machine.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { SnapshotPoint } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { StagedPrefix, StoredConfiguration } from '../../core/ports/storage.ts';
import { SnapshotCorruption } from '../corruption.ts';
import type { Database, DatabaseBatch } from '../database.ts';
import type { GroupState } from '../state/group-state.ts';
import { addCounts, describeCounts } from '../state/area-records.ts';
import {
  areaEnd,
  areaKey,
  groupKey,
  successorKey,
  otherArea,
  RecordKind,
  withinArea,
  type Area,
} from '../format/keys.ts';
import { nothingCounted, type AreaCounts } from '../format/record-family.ts';
import type { StoredGroup } from '../recovery.ts';
import { putRecord } from '../format/sealing.ts';
import { digestPrefix } from './prefix-digest.ts';
import { decodeChunk, type ChunkRecord } from './snapshot-chunk.ts';
import {
  decodeUnswept,
  encodeStagedSnapshot,
  encodeUnswept,
  type StagedSnapshotRecord,
} from '../format/state-records.ts';
import { sealUnder } from '../format/value-record.ts';

/** Keys deleted per batch. Kept small so that other state writes are barely delayed. */
const sweptKeysMax = 256;
/** The approximate size of one delete in a batch. */
const sweptKeyBytes = 64;
const inOneRead = { atOnce: sweptKeysMax, bulkBytes: 256 * 1024 };

/** A write to the state database other than an applied entry. */
export interface StagingWrite {
  /** Upper bound on its size in a batch. */
  readonly bytes: number;
  /** A caller or further work is waiting, so the batch starts without the `stateFlushDelayMs` delay. */
  readonly urgent: boolean;
  /** Returns the bytes added. */
  readonly encode: (batch: DatabaseBatch, scratch: Scratch) => number;
}

export interface StagingQueue {
  /** Resolves once `write` is durable. Rejects if the storage fails or is closing. */
  push(write: StagingWrite): Promise<void>;
}

type Phase =
  | { readonly type: 'idle' }
  /** The previous run's records await their sweep, unless a transfer resumes with them. */
  | { readonly type: 'kept'; readonly cancelSweep: () => void }
  | { readonly type: 'resuming' }
  | { readonly type: 'emptying'; readonly emptied: Promise<void> }
  /** `last` is the highest staged key, and `counts` and `records` cover all records up to it. */
  | { readonly type: 'staging'; last: Buffer | undefined; counts: AreaCounts; records: number }
  | { readonly type: 'completing' }
  | { readonly type: 'complete'; readonly snapshot: StagedSnapshotRecord };

/**
 * A group's inactive area. A snapshot is staged here while the live area keeps serving. The install swaps the two
 * areas, and the old one is then swept: its records are deleted in the background.
 *
 * Safety: when the area becomes live it must hold nothing but the snapshot, or stale keys would reappear. Staging
 * therefore starts by clearing it, or by a digest of all that it holds. Both scan the database, so they start only after
 * all queued writes to the area are durable.
 */
export class StagingArea {
  readonly #database: Database;
  readonly #partition: PartitionId;
  readonly #state: GroupState;
  readonly #queue: StagingQueue;
  readonly #onSwept: () => void;
  readonly #onBackgroundFailure: (error: unknown) => void;
  #phase: Phase = { type: 'idle' };
  /** The latest install or sweep of this run. Clearing the area waits for it. */
  #background: Promise<void> = Promise.resolve();
  /** This run swept the whole area, or the previous one left no cleanup position, and nothing was staged since. */
  #empty: boolean;
  #destroyed = false;
  #onProgress: (() => void) | undefined;

  constructor(options: {
    readonly database: Database;
    readonly recovered: StoredGroup;
    readonly state: GroupState;
    readonly queue: StagingQueue;
    /** Called after each durable batch of deletes. */
    readonly onSwept: () => void;
    /** Called for errors in work that no caller awaits. */
    readonly onBackgroundFailure: (error: unknown) => void;
  }) {
    this.#database = options.database;
    this.#partition = options.recovered.partition;
    this.#state = options.state;
    this.#queue = options.queue;
    this.#onSwept = options.onSwept;
    this.#onBackgroundFailure = options.onBackgroundFailure;
    const { unswept, rollForward } = options.recovered;
    this.#empty = unswept === undefined && rollForward === undefined;
  }

  /**
   * Resumes the previous run's work: an install that has committed in the log, or a sweep. A sweep that had not begun
   * may be that of an interrupted transfer, so `deferSweep` can schedule it for later.
   *
   * The origin of the records is not stored, so a crash between an install and its sweep defers that sweep too.
   */
  recover({ rollForward, unswept }: StoredGroup, deferSweep?: (sweep: () => void) => () => void): void {
    if (rollForward !== undefined) return this.#makeLive(rollForward);
    if (unswept === undefined) return;
    if (unswept.length > 0 || deferSweep === undefined) return this.#inBackground(() => this.#sweep(unswept));
    const sweep = (): void => {
      this.#phase = { type: 'idle' };
      const earlier = this.#background;
      this.#inBackground(() => earlier.then(() => this.#sweep(unswept)));
    };
    this.#phase = { type: 'kept', cancelSweep: deferSweep(sweep) };
    // Safety: a snapshot that was complete but not installed must not count as complete once records are added to it.
    this.#inBackground(() => this.#forgetCompleted());
  }

  /** See `Storage.resumeSnapshot`. */
  async resume(onProgress?: () => void): Promise<StagedPrefix | undefined> {
    if (this.#phase.type !== 'kept') return undefined;
    const resuming: Phase = { type: 'resuming' };
    this.#leaveKept(resuming);
    const area = otherArea(this.#state.area);
    const range = { from: areaKey(this.#partition, area, noKey), to: areaEnd(this.#partition, area) };
    const isWanted = (): boolean => this.#phase === resuming;
    const mayContinue = (): boolean => {
      onProgress?.();
      return isWanted();
    };
    // Records that cannot be read are sent again.
    const digested = this.#background
      .then(() => digestPrefix(this.#database, range, mayContinue))
      .catch(() => undefined);
    this.#background = digested.then(() => undefined);
    const prefix = await digested;
    if (prefix?.last === undefined || !isWanted()) return undefined;
    const { last, digest, bytes, counts, records } = prefix;
    this.#phase = { type: 'staging', last, counts, records };
    return { last, digest, bytes };
  }

  begin(onProgress?: () => void): Promise<void> {
    if (this.#destroyed) return Promise.reject(this.#notStaging());
    if (this.#phase.type === 'emptying') return this.#phase.emptied;
    this.#leaveKept({ type: 'idle' });
    this.#onProgress = onProgress;
    const emptied = this.#clearArea();
    this.#phase = { type: 'emptying', emptied };
    // The failure may be transient, so the next call tries again.
    emptied.catch(() => (this.#phase = { type: 'idle' }));
    return emptied;
  }

  async stage(chunk: Buffer): Promise<void> {
    const records = decodeChunk(this.#partition, chunk);
    const staging = this.#phase;
    if (this.#destroyed || staging.type !== 'staging') throw this.#notStaging();
    for (const { name, counts } of records) {
      // The records of a retransmitted chunk must not be counted twice.
      if (staging.last !== undefined && staging.last.compare(name) >= 0) continue;
      staging.last = name;
      staging.records += 1;
      staging.counts = addCounts(staging.counts, counts);
    }
    // Copy the key, so that it does not retain the whole chunk.
    if (staging.last !== undefined) staging.last = Buffer.from(staging.last);
    this.#empty = false;
    const area = otherArea(this.#state.area);
    await this.#queue.push({
      bytes: chunk.length + 8 * records.length,
      urgent: true,
      encode: (batch, scratch) => this.#putChunk(area, records, batch, scratch),
    });
  }

  async complete(
    machineState: MachineState,
    configuration: StoredConfiguration | undefined,
    total?: number,
  ): Promise<void> {
    const staging = this.#phase;
    if (this.#destroyed || staging.type !== 'staging') throw this.#notStaging();
    // The machine state has no counters for most system tables, so only the total covers those.
    const staged = `${describeCounts(staging.counts)}, ${staging.records} records in all`;
    const declared = `${describeCounts(machineState)}, ${total ?? staging.records} records in all`;
    if (staged !== declared) {
      throw new SnapshotCorruption(
        `partition ${this.#partition}: staged ${staged}, but the snapshot declares ${declared}: send it again`,
      );
    }
    const snapshot = { machineState, configuration, area: otherArea(this.#state.area) };
    const completing: Phase = { type: 'completing' };
    this.#phase = completing;
    await this.#queue.push({
      bytes: 2 * sweptKeyBytes + (configuration?.body.length ?? 0),
      urgent: true,
      encode: (batch, scratch) => putRecord(batch, encodeStagedSnapshot(scratch, this.#partition, snapshot)),
    });
    if (this.#phase !== completing) throw this.#notStaging();
    this.#phase = { type: 'complete', snapshot };
  }

  /** The snapshot becomes live in memory at once, and on disk with a later state batch. */
  install({ index, term }: SnapshotPoint): void {
    const complete = this.#phase;
    assert(complete.type === 'complete', () => `partition ${this.#partition}: no complete snapshot is staged`);
    const { machineState } = complete.snapshot;
    assert(
      machineState.appliedIndex === index && machineState.appliedTerm === term,
      () => `partition ${this.#partition}: the staged snapshot is at ${machineState.appliedIndex}, not at ${index}`,
    );
    assert(index > this.#state.appliedIndex, () => `partition ${this.#partition}: ${index} is applied already`);
    this.#state.install(complete.snapshot);
    this.#makeLive(complete.snapshot);
  }

  /**
   * Clears both areas. The log's tombstone must be durable. The inactive area is swept first; then an empty state is
   * installed like a snapshot, which sweeps the other. A crash therefore leaves either the old state or an empty one.
   * Resolves once everything is durable.
   */
  async destroy(): Promise<void> {
    this.#destroyed = true;
    await this.settled();
    if (!this.#state.hasHeader) return;
    await this.#forgetCompleted();
    // The queue is ordered, so all earlier writes to either area are durable now.
    const markKey = groupKey(this.#partition, RecordKind.unswept);
    const mark = this.#database.get(markKey);
    if (mark !== undefined) await this.#sweep(decodeUnswept(markKey, mark));
    if (this.#state.appliedIndex === 0) return;
    const empty = { machineState: emptyMachineState, configuration: undefined, area: otherArea(this.#state.area) };
    this.#state.install(empty);
    await this.#switchArea(empty);
  }

  /** Resolves once all background work has ended. At shutdown it ends early, because the queue rejects its writes. */
  async settled(): Promise<void> {
    this.#leaveKept({ type: 'idle' });
    await this.#background;
    if (this.#phase.type === 'emptying') await Promise.allSettled([this.#phase.emptied]);
  }

  /** Cancels a deferred sweep, or ends the reading of the kept records. */
  #leaveKept(next: Phase): void {
    if (this.#phase.type === 'kept') this.#phase.cancelSweep();
    if (this.#phase.type === 'kept' || this.#phase.type === 'resuming') this.#phase = next;
  }

  #forgetCompleted(): Promise<void> {
    const key = groupKey(this.#partition, RecordKind.stagedSnapshot);
    return this.#queue.push({ bytes: sweptKeyBytes, urgent: false, encode: (batch) => (batch.delete(key), 0) });
  }

  #makeLive(snapshot: StagedSnapshotRecord): void {
    const live = this.#switchArea(snapshot);
    this.#inBackground(() => live);
  }

  /** Queues the area switch, which must not overtake the install's log write, and then sweeps the old area. */
  async #switchArea(snapshot: StagedSnapshotRecord): Promise<void> {
    this.#phase = { type: 'idle' };
    this.#empty = false;
    await this.#queue.push({
      bytes: 4 * sweptKeyBytes + (snapshot.configuration?.body.length ?? 0),
      urgent: true,
      encode: (batch, scratch) => {
        batch.delete(groupKey(this.#partition, RecordKind.stagedSnapshot));
        // The whole old area now needs sweeping.
        const bytes = putRecord(batch, encodeUnswept(scratch, this.#partition, noKey));
        return bytes + this.#state.encodeInstalled(snapshot, batch, scratch);
      },
    });
    this.#state.installDurable(snapshot);
    await this.#sweep(noKey);
  }

  async #clearArea(): Promise<void> {
    await this.#background;
    const firstHeader = this.#state.takeFirstHeader();
    // Invalidates any completed snapshot before its records are deleted, and waits for all earlier writes.
    await this.#queue.push({
      bytes: 4 * sweptKeyBytes,
      urgent: true,
      encode: (batch, scratch) => {
        batch.delete(groupKey(this.#partition, RecordKind.stagedSnapshot));
        if (firstHeader !== undefined) this.#state.encodeFirstHeader(firstHeader);
        return putRecord(batch, encodeUnswept(scratch, this.#partition, noKey));
      },
    });
    if (!this.#empty) await this.#sweep(noKey, noKey);
    this.#phase = { type: 'staging', last: undefined, counts: nothingCounted, records: 0 };
  }

  /**
   * Deletes the inactive area's records from `from` on. Each step resumes after the last deleted key and stores that
   * position, so neither the next step nor the next start has to skip tombstones. `markAfter` is the position to leave
   * at the end, if the area is about to be used.
   */
  async #sweep(from: Buffer, markAfter?: Buffer): Promise<void> {
    const area = otherArea(this.#state.area);
    const to = areaEnd(this.#partition, area);
    let next = from;
    for (let swept = false, first = true; !swept; first = false) {
      const keys: Buffer[] = [];
      const range = { from: areaKey(this.#partition, area, next), to, limit: sweptKeysMax, keysOnly: true };
      for await (const [key] of this.#database.scan({ ...range, ...inOneRead })) keys.push(key);
      const last = keys.at(-1);
      swept = keys.length < sweptKeysMax;
      if (last !== undefined) next = successorKey(withinArea(last));
      const mark = swept ? markAfter : next;
      await this.#queue.push({
        bytes: (keys.length + 1) * sweptKeyBytes,
        // With the flush delay between its batches, a sweep of a million keys would take seven minutes.
        urgent: !swept || this.#phase.type === 'emptying',
        encode: (batch, scratch) => {
          // A staged snapshot must not count as complete once any of its records is deleted.
          if (first) batch.delete(groupKey(this.#partition, RecordKind.stagedSnapshot));
          for (const key of keys) batch.delete(key);
          if (mark !== undefined) return putRecord(batch, encodeUnswept(scratch, this.#partition, mark));
          batch.delete(groupKey(this.#partition, RecordKind.unswept));
          return 0;
        },
      });
      this.#state.swept(keys);
      if (keys.length > 0) this.#onSwept();
      if (this.#phase.type === 'emptying') this.#onProgress?.();
    }
    if (from.length === 0) this.#empty = true;
  }

  #putChunk(area: Area, records: readonly ChunkRecord[], batch: DatabaseBatch, scratch: Scratch): number {
    let bytes = 0;
    for (const { name, value } of records) {
      const key = areaKey(this.#partition, area, name);
      const sealed = area === 0 ? value : sealUnder(scratch, key, value).value;
      batch.put(key, sealed);
      bytes += key.length + sealed.length;
    }
    return bytes;
  }

  /** An error here either fails the storage or results from its shutdown. */
  #inBackground(work: () => Promise<void>): void {
    this.#background = work().catch(this.#onBackgroundFailure);
  }

  #notStaging(): Error {
    return new Error(`partition ${this.#partition}: no snapshot is being staged: restart the transfer`);
  }
}

const noKey = Buffer.alloc(0);
