import { assert } from '../../base/assert.ts';
import type { Scratch } from '../../base/bytes.ts';
import { appended, emptyList } from '../../base/lists.ts';
import type {
  DueKey,
  MachineState,
  RecordHeader,
  RememberedAt,
  RememberedResult,
  RequestName,
  StateReader,
  StateWrite,
  ValueRecord,
} from '../../kv/types.ts';
import type { LogIndex } from '../../raft/types.ts';
import type { PartitionId } from '../../ports/ids.ts';
import type { StoredConfiguration, TimeRange, ValuePage, ValueRange } from '../../ports/storage.ts';
import { StorageDamage } from '../damage.ts';
import type { StateDatabase, DatabaseBatch } from '../database.ts';
import { decodeDue, encodeDue } from '../format/expiry-record.ts';
import {
  areaPrefixBytes,
  expiryPrefix,
  groupKey,
  RecordKind,
  timedKey,
  valueKey,
  valuesEnd,
  type Area,
} from '../format/keys.ts';
import type { HeaderCache, Known } from './header-cache.ts';
import { KeptChanges } from './kept-changes.ts';
import { recordOverheadBytes } from '../format/records.ts';
import type { StoredGroup } from '../recovery.ts';
import { putRecord } from '../format/sealing.ts';
import { encodeRowWrite, GroupTables } from '../system-tables/group-tables.ts';
import { idempotencyTable } from '../system-tables/idempotency.ts';
import { rowWriteBytes, type RowWrite } from '../system-tables/system-table.ts';
import { rowWriteOf } from '../system-tables/table-list.ts';
import { overlayKey, type Overlay } from './overlay.ts';
import type { StateHeads } from './state-heads.ts';
import { encodeConfigurationRecord, type StagedSnapshot, type StateHead } from '../format/state-records.ts';
import { readRange, type StagedValue } from './range-read.ts';
import { readTimeOrder, type TimeOrder } from './time-order.ts';
import type { ValueCache } from './value-cache.ts';
import { decodeValue, encodeValue, valueRecordBytes } from '../format/value-record.ts';

/** One `stageState`. Key and value bytes are not copied: nobody writes to them once they are handed over. */
export interface StagedChange {
  /** Grows with each thing handed to the storage: its place in the queue. */
  readonly ordinal: number;
  readonly writes: readonly StateWrite[];
  /** Of each value write, as the overlay knows it. */
  readonly overlayKeys: readonly string[];
  readonly rowWrites: readonly RowWrite[];
  readonly bytes: number;
  readonly machineState: MachineState;
  /** The one that was live when it was staged. */
  readonly area: Area;
  /** Set when it brings a configuration. */
  readonly configuration: StoredConfiguration | undefined;
  /** Of the one in force after it. */
  readonly configurationIndex: LogIndex | undefined;
  /** What is kept of its entry for watchers. */
  readonly kept: Uint8Array | undefined;
  /** Where the log began when it was staged: what is kept of older entries goes with it. Undefined where nothing is. */
  readonly logStart: LogIndex | undefined;
}

/** What comes with an applied entry besides its writes. */
export interface StagedBesides {
  /** Set when the entry brings a configuration. */
  readonly configuration: StoredConfiguration | undefined;
  /** What is kept of it for watchers. */
  readonly kept: Uint8Array | undefined;
  /** Where the log begins now; undefined where nothing is kept. */
  readonly logStart: LogIndex | undefined;
}

/** What all groups of the node share. */
export interface SharedState {
  readonly headers: HeaderCache;
  readonly values: ValueCache;
  readonly heads: StateHeads;
}

/**
 * One group's state: what is durable, overlaid with what is staged and not yet durable. Keys of the overlay are the key's
 * bytes as latin1: one character a byte, so no two keys share one.
 */
export class GroupState implements StateReader {
  readonly #database: StateDatabase;
  readonly partition: PartitionId;
  /** Undefined while nothing is staged, as of most groups: an empty Map would be one more thing to look into. */
  #overlay: Overlay<ValueRecord> | undefined;
  readonly #tables: GroupTables;
  readonly #headers: HeaderCache;
  readonly #values: ValueCache;
  readonly #heads: StateHeads;
  /** Undefined until something is kept: most groups have nothing. */
  #kept: KeptChanges | undefined;
  /** As the caches know the state that is live. */
  #group: number;
  #area: Area;
  #configurationIndex: LogIndex | undefined;
  #newestOrdinal = 0;
  /** Of the newest change that wrote a key which the overlay had already: nothing staged since is overwritten. */
  #overwritingOrdinal = 0;
  #pendingOrdinal: number | undefined;
  /** Of the newest machine state. Numbers, as V8 has to take note of each new object that an old one is given. */
  #appliedIndex = 0;
  #durableAppliedIndex: LogIndex;
  /** Whether any batch written or waiting has a machine state. */
  #founded: boolean;
  /** The newest for as long as none has. */
  readonly #firstState: MachineState;

  constructor(database: StateDatabase, recovered: StoredGroup, { headers, values, heads }: SharedState) {
    this.#database = database;
    this.partition = recovered.partition;
    this.#headers = headers;
    this.#values = values;
    this.#heads = heads;
    // Nothing was applied before, nor taken in: all that there will be is staged here.
    this.#group = headers.newGroup(!recovered.stateFounded && recovered.machineState.appliedIndex === 0);
    if (recovered.kept.length > 0) this.#kept = new KeptChanges(database, recovered.partition, recovered.kept);
    this.#area = recovered.area;
    this.#configurationIndex = recovered.configuration?.index;
    this.#firstState = recovered.machineState;
    this.#appliedIndex = recovered.machineState.appliedIndex;
    this.#tables = new GroupTables(database, { partition: this.partition, area: this.#area }, recovered.machineState);
    this.#durableAppliedIndex = recovered.durableAppliedIndex;
    this.#founded = recovered.stateFounded;
  }

  /** The live one: reads and what is staged from now on belong to it. */
  get area(): Area {
    return this.#area;
  }

  /** Whether the database has anything of it, or will once all that waits is written. */
  get founded(): boolean {
    return this.#founded;
  }

  /** Whether anything of its entries is kept for watchers. */
  get keepsChanges(): boolean {
    return this.#kept !== undefined;
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  durableAppliedIndex(): LogIndex {
    return this.#durableAppliedIndex;
  }

  /** Of the newest change, while it is not durable and no snapshot has taken its place. */
  get pendingOrdinal(): number | undefined {
    return this.#pendingOrdinal;
  }

  get(key: Uint8Array): ValueRecord | undefined {
    const known = this.#headers.get(this.#group, key);
    const header = known === 'absent' ? undefined : known;
    const kept = header === undefined ? undefined : this.#values.get(this.#group, key, header);
    if (kept !== undefined) return kept;
    const staged = this.#overlay?.get(overlayKey(key));
    if (staged !== undefined) return staged.record;
    const found = known === undefined ? this.#stored(key) : this.#storedAs(key, known);
    if (known === undefined) this.#headers.put(this.#group, key, headerOf(found));
    if (found !== undefined) this.#values.put(this.#group, key, found);
    return found;
  }

  /**
   * Reads a key whose newest header is known. Its table blocks need no verification: the record's checksum covers its
   * content, and the header reveals a missing record or an older version.
   */
  #storedAs(key: Uint8Array, known: Known): ValueRecord | undefined {
    const database = this.#database;
    const stored = valueKey(this.partition, this.#area, key);
    const value = database.getUnverified === undefined ? database.get(stored) : database.getUnverified(stored);
    const found = value === undefined ? undefined : decodeValue(stored, value);
    const newest = known === 'absent' ? undefined : known;
    if (newest?.revision === found?.revision && newest?.expiresAt === found?.expiresAt) return found;
    const [is, was] = [found, newest].map((one) => (one === undefined ? 'absent' : `at revision ${one.revision}`));
    throw new StorageDamage(
      `partition ${this.partition}: a read found the key ${is}, but its latest write left it ${was}`,
      this.partition,
    );
  }

  header(key: Uint8Array): RecordHeader | undefined {
    let known = this.#headers.get(this.#group, key);
    if (known === undefined) {
      const staged = this.#overlay?.get(overlayKey(key));
      known = headerOf(staged === undefined ? this.#stored(key) : staged.record);
      this.#headers.put(this.#group, key, known);
    }
    return known === 'absent' ? undefined : known;
  }

  /**
   * Takes the headers of all keys that are stored into memory, as far as there is room. Between two pieces it waits for `mayGoOn`, and
   * ends when that says no, or another state has taken the place of this one.
   */
  async readHeaders(mayGoOn: () => Promise<boolean>): Promise<void> {
    const [partition, area, group] = [this.partition, this.#area, this.#group];
    const range = { from: valueKey(partition, area, noBytes), to: valuesEnd(partition, area) };
    for await (const piece of this.#database.scanPieces(range)) {
      if (this.#group !== group) return;
      for (const [key, value] of piece) {
        const known = headerOf(decodeValue(key, value));
        if (!this.#headers.learn(group, key.subarray(areaPrefixBytes), known)) return;
      }
      if (!(await mayGoOn())) return;
    }
    this.#headers.learntAll(group);
  }

  /** Of an applied entry that the log still has: see `KeptChanges.get`. */
  kept(index: LogIndex): Uint8Array | undefined {
    return this.#kept?.get(index);
  }

  remembered(name: RequestName, expectedAt?: number): RememberedResult | undefined {
    return this.#tables.get(idempotencyTable, name, expectedAt);
  }

  dueKeys(range: TimeRange): Promise<readonly DueKey[]> {
    const order: TimeOrder<DueKey> = {
      database: this.#database,
      place: { partition: this.partition, area: this.#area },
      prefix: expiryPrefix,
      decode: decodeDue,
      placeOf: ({ key, expiresAt }) => ({ at: expiresAt, name: key }),
      isLive: ({ key, expiresAt }) => this.header(key)?.expiresAt === expiresAt,
      staged: () => this.#stagedDue(),
    };
    return readTimeOrder(order, range);
  }

  async values(range: ValueRange): Promise<ValuePage> {
    const [partition, area] = [this.partition, this.#area];
    const staged = [...(this.#overlay ?? [])].map(([name, { record }]): StagedValue => [
      Buffer.from(name, 'latin1'),
      record,
    ]);
    // In the same turn as the overlay: between them they are the whole state, and nothing of later.
    const database = this.#database.snapshot();
    try {
      return await readRange({ database, partition, area, staged }, range);
    } finally {
      await database.close();
    }
  }

  rememberedResults(range: TimeRange): Promise<readonly RememberedAt[]> {
    return this.#tables.byTime(idempotencyTable, range);
  }

  *#stagedDue(): Iterable<DueKey> {
    for (const [name, { record }] of this.#overlay ?? []) {
      if (record === undefined || record.expiresAt === 0) continue;
      const { expiresAt, revision, incarnation } = record;
      yield { key: Buffer.from(name, 'latin1'), expiresAt, revision, incarnation };
    }
  }

  #stored(key: Uint8Array): ValueRecord | undefined {
    const stored = valueKey(this.partition, this.#area, key);
    const value = this.#database.get(stored);
    return value === undefined ? undefined : decodeValue(stored, value);
  }

  stage(
    ordinal: number,
    writes: readonly StateWrite[],
    machineState: MachineState,
    { configuration, kept, logStart }: StagedBesides,
  ): StagedChange {
    let overlayKeys: string[] = emptyList();
    let rowWrites: RowWrite[] = emptyList();
    let bytes = 4 * recordOverheadBytes + (configuration?.body.length ?? 0) + (kept?.length ?? 0);
    for (const write of writes) {
      if (!isValueWrite(write)) {
        const rowWrite = rowWriteOf(write);
        rowWrites = appended(rowWrites, rowWrite);
        bytes += rowWriteBytes(rowWrite);
        this.#tables.stage(ordinal, rowWrite, machineState);
        continue;
      }
      bytes += writeBytes(write);
      const record = write.type === 'put' ? write.record : undefined;
      const name = overlayKey(write.key);
      overlayKeys = appended(overlayKeys, name);
      const overlay = (this.#overlay ??= new Map());
      const keysBefore = overlay.size;
      overlay.set(name, { ordinal, record });
      if (overlay.size === keysBefore) this.#overwritingOrdinal = ordinal;
      this.#headers.put(this.#group, write.key, headerOf(record));
    }
    this.#newestOrdinal = ordinal;
    this.#pendingOrdinal = ordinal;
    this.#appliedIndex = machineState.appliedIndex;
    this.#founded = true;
    if (configuration !== undefined) this.#configurationIndex = configuration.index;
    if (kept !== undefined) {
      this.#kept ??= new KeptChanges(this.#database, this.partition, []);
      this.#kept.stage(machineState.appliedIndex as LogIndex, kept);
    }
    const area = this.#area;
    const configurationIndex = this.#configurationIndex;
    return {
      ordinal,
      writes,
      overlayKeys,
      rowWrites,
      bytes,
      machineState,
      area,
      configuration,
      configurationIndex,
      kept,
      logStart,
    };
  }

  /**
   * A snapshot takes the place of the state, in memory at once: what was staged before is not seen any more. It may still be
   * written, to the area that it was staged for, as long as that is the live one on disk.
   */
  install({ machineState, area, configuration }: StagedSnapshot): void {
    this.#overlay = undefined;
    this.#tables.install({ partition: this.partition, area }, machineState);
    this.#group = this.#headers.newGroup(false);
    this.#area = area;
    this.#pendingOrdinal = undefined;
    this.#appliedIndex = machineState.appliedIndex;
    this.#configurationIndex = configuration?.index;
    this.#founded = true;
  }

  /** What makes the installed snapshot the live state on disk. Returns the bytes put. */
  encodeInstalled(
    { machineState, area, configuration }: StagedSnapshot,
    batch: DatabaseBatch,
    scratch: Scratch,
  ): number {
    // Nothing of the log before it is left; with an empty state in its place the replica is no more.
    this.#kept?.encodeForgotten(
      (machineState.appliedIndex === 0 ? Infinity : machineState.appliedIndex + 1) as LogIndex,
      batch,
    );
    this.#heads.set(this.partition, { machineState, area, configurationIndex: configuration?.index });
    if (configuration !== undefined) {
      return putRecord(batch, encodeConfigurationRecord(scratch, this.partition, configuration));
    }
    batch.delete(groupKey(this.partition, RecordKind.configuration));
    return 0;
  }

  installDurable({ machineState }: StagedSnapshot): void {
    // What was applied since may have been in the same batch.
    this.#durableAppliedIndex = Math.max(this.#durableAppliedIndex, machineState.appliedIndex) as LogIndex;
  }

  /**
   * For what is about to be queued: the machine state that it must bring along, if nothing before it does. A group has one from
   * its first state batch on; records without one are what a loss has left.
   */
  found(): StateHead | undefined {
    if (this.#founded) return undefined;
    this.#founded = true;
    return { machineState: this.#firstState, area: this.#area, configurationIndex: this.#configurationIndex };
  }

  /** What `found` returned goes into the batch that is being encoded. */
  encodeFounding(head: StateHead): void {
    this.#heads.set(this.partition, head);
  }

  /**
   * Puts the change into `batch`, whose last change has the ordinal `batchEnd`, leaving out what a later change up to `batchEnd` overwrites: that one is in the same
   * batch, so nobody can ever see the one without the other. Returns the bytes put.
   */
  encode(change: StagedChange, batchEnd: number, batch: DatabaseBatch, scratch: Scratch): number {
    const overwritten = (newest: number): boolean => newest > change.ordinal && newest <= batchEnd;
    let bytes = 0;
    let position = 0;
    for (const write of change.writes) {
      if (!isValueWrite(write)) continue;
      const isOverwritten =
        change.ordinal < this.#overwritingOrdinal &&
        overwritten(this.#overlay?.get(change.overlayKeys[position] ?? '')?.ordinal ?? 0);
      bytes += this.#encodeValueWrite(write, { area: change.area, isOverwritten }, batch, scratch);
      position += 1;
    }
    for (const write of change.rowWrites) {
      bytes += encodeRowWrite(write, { partition: this.partition, area: change.area }, batch, scratch);
    }
    const { area, configuration, configurationIndex, kept, logStart } = change;
    if (kept !== undefined) {
      assert(this.#kept !== undefined, 'what is kept was staged');
      bytes += this.#kept.encode(change.machineState.appliedIndex as LogIndex, kept, batch, scratch);
    }
    if (configuration !== undefined) {
      bytes += putRecord(batch, encodeConfigurationRecord(scratch, this.partition, configuration));
    }
    if (overwritten(this.#newestOrdinal)) return bytes;
    if (logStart !== undefined) this.#kept?.encodeForgotten(logStart, batch);
    this.#heads.set(this.partition, { machineState: change.machineState, area, configurationIndex });
    return bytes;
  }

  /** With a value goes its place in the order of due times; what it replaces leaves its own, whatever is overwritten later. */
  #encodeValueWrite(
    write: Extract<StateWrite, { key: Uint8Array }>,
    { area, isOverwritten }: { readonly area: Area; readonly isOverwritten: boolean },
    batch: DatabaseBatch,
    scratch: Scratch,
  ): number {
    const { key, expiresBefore } = write;
    const expiresAt = write.type === 'put' ? write.record.expiresAt : 0;
    let bytes = 0;
    if (expiresBefore !== 0) {
      batch.delete(timedKey({ partition: this.partition, area }, expiryPrefix, expiresBefore, key));
      bytes += key.length;
    }
    if (isOverwritten) return bytes;
    if (write.type === 'delete') {
      batch.delete(valueKey(this.partition, area, key));
      return bytes + key.length;
    }
    bytes += putRecord(batch, encodeValue(scratch, this.partition, area, key, write.record));
    if (expiresAt === 0) return bytes;
    const { revision, incarnation } = write.record;
    const place = { partition: this.partition, area };
    return bytes + putRecord(batch, encodeDue(scratch, place, { key, expiresAt, revision, incarnation }));
  }

  /** The database has it now, and all up to `batchEnd`; what was staged again since stays in the overlay. */
  durable(change: StagedChange, batchEnd: number): void {
    this.#durableAppliedIndex = change.machineState.appliedIndex as LogIndex;
    if (change.kept !== undefined) this.#kept?.durable(this.#durableAppliedIndex);
    if (this.#pendingOrdinal !== undefined && this.#pendingOrdinal > batchEnd) return this.#forgetStaged(change);
    this.#pendingOrdinal = undefined;
    // At once: V8 rebuilds a small Map after every few that are deleted.
    this.#overlay = undefined;
    this.#tables.allDurable();
  }

  #forgetStaged(change: StagedChange): void {
    for (const name of change.overlayKeys) {
      if (this.#overlay?.get(name)?.ordinal === change.ordinal) this.#overlay.delete(name);
    }
    for (const write of change.rowWrites) this.#tables.durable(change.ordinal, write);
  }
}

const noBytes = Buffer.alloc(0);

function headerOf(record: ValueRecord | undefined): Known {
  if (record === undefined) return 'absent';
  const { value, revision, incarnation, expiresAt } = record;
  return { valueBytes: value.length, revision, incarnation, expiresAt };
}

type ValueWrite = Extract<StateWrite, { type: 'put' | 'delete' }>;

function writeBytes(write: ValueWrite): number {
  const keyOnly = valueRecordBytes(write.key, undefined);
  if (write.type === 'delete') return keyOnly;
  return valueRecordBytes(write.key, write.record) + (write.record.expiresAt === 0 ? 0 : keyOnly);
}

function isValueWrite(write: StateWrite): write is ValueWrite {
  return write.type === 'put' || write.type === 'delete';
}
