import { assert } from '../../base/assert.ts';
import type { Scratch } from '../../base/bytes.ts';
import { appended, emptyList } from '../../base/lists.ts';
import type { KeyRead } from '../../core/kv/key-reads.ts';
import type { RangeRecord } from '../../core/kv/range-record.ts';
import { neverRestored, type RestoreRecord } from '../../core/kv/restore-record.ts';
import type {
  ExpiringKey,
  KeyValue,
  MachineState,
  RecordHeader,
  IdempotencyRecord,
  RememberedAt,
  RequestName,
  StateReader,
  StateWrite,
  ValueRecord,
} from '../../core/kv/types.ts';
import { encodeLeaseId, type Attachment, type LeaseId, type LeaseRecord } from '../../core/kv/leases.ts';
import { TransactionTable } from '../../core/kv/transaction-table.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type {
  LeaseRows,
  LeaseTableName,
  RowPage,
  RowRange,
  StoredConfiguration,
  TimePosition,
  TimeRange,
  ValuePage,
  ValueRange,
} from '../../core/ports/storage.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { DatabaseBatch, StateDatabase } from '../database.ts';
import { groupKey, RecordKind, type Area } from '../format/keys.ts';
import { recordOverheadBytes } from '../format/records.ts';
import { putRecord } from '../format/sealing.ts';
import { encodeConfigurationRecord, type StagedSnapshotRecord, type StateHeader } from '../format/state-records.ts';
import type { StoredGroup } from '../recovery.ts';
import { encodeRowWrite, GroupTables } from '../system-tables/group-tables.ts';
import { idempotencyTable, sessionHorizonName, sessionHorizonTable } from '../system-tables/idempotency.ts';
import { rangeRowName, rangeTable } from '../system-tables/range.ts';
import { restoreRowName, restoreTable } from '../system-tables/restore.ts';
import { attachmentTable, leaseCountName, leaseCountTable, leaseTable, leaseTables } from '../system-tables/leases.ts';
import { rowWriteBytes, type RowWrite } from '../system-tables/system-table.ts';
import { rowWriteOf } from '../system-tables/table-list.ts';
import { loadTransactions } from '../system-tables/transactions.ts';
import type { GroupKeys } from './group-keys.ts';
import { GroupValues, isValueWrite, valueWriteBytes, type StagedValues, type ValueCaches } from './group-values.ts';
import { ChangeRecordStore } from './change-records.ts';
import type { NameBounds } from './overlay.ts';
import { UnpinnedViews } from './range-views.ts';
import { Shrinkage } from './shrinkage.ts';
import type { StateHeaders } from './state-headers.ts';
import type { StagedState } from './state-view.ts';

/** What an applied entry stores besides its writes. */
export interface EntryExtras {
  /** Set if the entry is a configuration. */
  readonly configuration: StoredConfiguration | undefined;
  /** The entry's change record for watchers. */
  readonly kept: Uint8Array | undefined;
  /** The log's first index; change records before it are deleted. Undefined if the group has no change records. */
  readonly logStart: LogIndex | undefined;
}

/** One call of `stageState`. Keys and values are not copied, because callers never modify them afterwards. */
export interface StagedChange extends StagedValues, EntryExtras {
  readonly rowWrites: readonly RowWrite[];
  readonly machineState: MachineState;
  /** Index of the configuration that is in force after the change. */
  readonly configurationIndex: LogIndex | undefined;
  /** Estimated size in a batch. */
  readonly bytes: number;
}

/** Shared by all groups of the node. */
export interface SharedState extends ValueCaches {
  readonly stateHeaders: StateHeaders;
  /** Called once the deletes are durable. */
  readonly onBulkDelete?: (partition: PartitionId) => void;
}

/**
 * One group's applied state: values, system tables, change records and the state header. A change is staged, which
 * makes it visible to reads, then encoded into a batch, then reported durable.
 */
export class GroupState implements StateReader {
  readonly partition: PartitionId;
  readonly views = new UnpinnedViews();
  readonly #database: StateDatabase;
  readonly #values: GroupValues;
  readonly #tables: GroupTables;
  readonly #stateHeaders: StateHeaders;
  readonly #onBulkDelete: SharedState['onBulkDelete'];
  readonly #shrinkage: Shrinkage;
  /** Undefined until the first change record. Most groups have none. */
  #changeRecords: ChangeRecordStore | undefined;
  /** Undefined until its first use after a start or a snapshot. */
  #restoreRecord: RestoreRecord | undefined;
  /** Also loaded on first use. Null if the state has none. */
  #rangeRecord: RangeRecord | null | undefined;
  /** Also loaded on first use. Safety: every entry is checked against the locks, so none is applied before that. */
  #transactions: TransactionTable | undefined;
  #area: Area;
  #configurationIndex: LogIndex | undefined;
  #newestOrdinal = 0;
  #pendingOrdinal: number | undefined;
  /** Kept instead of the newest machine state: storing a new object in an old one costs a write barrier in V8. */
  #appliedIndex: number;
  #durableAppliedIndex: LogIndex;
  #hasHeader: boolean;
  /** The newest machine state for as long as `#hasHeader` is false. */
  readonly #firstState: MachineState;

  constructor(database: StateDatabase, recovered: StoredGroup, shared: SharedState) {
    const { partition, area, machineState, hasStateHeader } = recovered;
    this.partition = partition;
    this.#database = database;
    const isEmpty = !hasStateHeader && machineState.appliedIndex === 0;
    this.#values = new GroupValues(database, { partition, area }, shared, isEmpty);
    this.#tables = new GroupTables(database, { partition, area }, machineState);
    if (isEmpty) this.#restoreRecord = neverRestored;
    if (isEmpty) this.#rangeRecord = null;
    if (isEmpty) this.#transactions = new TransactionTable();
    this.#stateHeaders = shared.stateHeaders;
    this.#onBulkDelete = shared.onBulkDelete;
    this.#shrinkage = new Shrinkage(machineState);
    if (recovered.changeRecordIndexes.length > 0)
      this.#changeRecords = new ChangeRecordStore(database, partition, recovered.changeRecordIndexes);
    this.#area = area;
    this.#configurationIndex = recovered.configuration?.index;
    this.#appliedIndex = machineState.appliedIndex;
    this.#durableAppliedIndex = recovered.durableAppliedIndex;
    this.#hasHeader = hasStateHeader;
    this.#firstState = machineState;
  }

  /** The live area, which serves reads and receives new changes. */
  get area(): Area {
    return this.#area;
  }

  /** Whether a written or queued batch has the group's state header. */
  get hasHeader(): boolean {
    return this.#hasHeader;
  }

  get keepsChanges(): boolean {
    return this.#changeRecords !== undefined;
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  durableAppliedIndex(): LogIndex {
    return this.#durableAppliedIndex;
  }

  /** The ordinal of the newest change, until it is durable or a snapshot replaces it. */
  get pendingOrdinal(): number | undefined {
    return this.#pendingOrdinal;
  }

  get(key: Uint8Array): ValueRecord | undefined {
    return this.#values.get(key);
  }

  header(key: Uint8Array): RecordHeader | undefined {
    return this.#values.header(key);
  }

  uncachedKey(read: KeyRead): Buffer | undefined {
    return this.#values.uncachedKey(read);
  }

  restoreRecord(): RestoreRecord {
    return (this.#restoreRecord ??= this.#tables.get(restoreTable, restoreRowName) ?? neverRestored);
  }

  rangeRecord(): RangeRecord | undefined {
    if (this.#rangeRecord === undefined) this.#rangeRecord = this.#tables.get(rangeTable, rangeRowName) ?? null;
    return this.#rangeRecord ?? undefined;
  }

  values(range: ValueRange): Promise<ValuePage> {
    return range.markLeased === true && this.leaseCount() > 0 ? this.#markedValues(range) : this.#values.range(range);
  }

  /** Safety: the attachments are captured in the step that starts the read, so values and marks show one moment. */
  async #markedValues(range: ValueRange): Promise<ValuePage> {
    const attachments = this.#tables.snapshot(attachmentTable);
    try {
      const page = await this.#values.range(range);
      // An attachment with another revision is left over from a value that has been replaced since.
      const values = page.values.map((one): KeyValue =>
        attachments.get(one.key)?.revision === one.record.revision ? { ...one, leased: true } : one,
      );
      return { ...page, values };
    } finally {
      await attachments.close();
    }
  }

  /** The key's record, marked if it is leased. Includes an expired one. */
  lookUp(key: Uint8Array): KeyValue | undefined {
    const record = this.get(key);
    if (record === undefined) return undefined;
    const isLeased = this.leaseCount() > 0 && this.attachment(key)?.revision === record.revision;
    return { key, record, leased: isLeased || undefined };
  }

  staged(bounds: NameBounds): StagedState {
    return {
      place: { partition: this.partition, area: this.#area },
      values: this.#values.staged(bounds),
      attachments: this.#tables.staged(attachmentTable, bounds),
      hasLeases: this.leaseCount() > 0,
      cachedHeader: (key) => this.#values.cachedHeader(key),
    };
  }

  expiringKeys(range: TimeRange): Promise<readonly ExpiringKey[]> {
    return this.#values.expiringKeys(range);
  }

  /** A snapshot replaces the result. */
  get keys(): GroupKeys {
    return this.#values.keys;
  }

  /** Call with the keys of the records that were deleted from the inactive area. */
  swept(storedKeys: readonly Buffer[]): void {
    this.#values.swept(storedKeys);
  }

  remembered(name: RequestName, expectedAt?: number): IdempotencyRecord | undefined {
    return this.#tables.get(idempotencyTable, name, expectedAt);
  }

  sessionHorizon(): number {
    return this.#tables.get(sessionHorizonTable, sessionHorizonName) ?? -1;
  }

  rememberedResults(range: TimeRange): Promise<readonly RememberedAt[]> {
    return this.#tables.byTime(idempotencyTable, range);
  }

  transactions(): TransactionTable {
    return (this.#transactions ??= loadTransactions(this.#tables));
  }

  lease(id: LeaseId): LeaseRecord | undefined {
    return this.#tables.get(leaseTable, encodeLeaseId(id));
  }

  leaseCount(): number {
    return this.#tables.get(leaseCountTable, leaseCountName) ?? 0;
  }

  attachment(key: Uint8Array): Attachment | undefined {
    return this.#tables.get(attachmentTable, key);
  }

  leaseIndex(table: LeaseTableName, range: TimeRange): Promise<readonly TimePosition[]> {
    return table === 'records' ? this.#tables.byTime(leaseTable, range) : this.#tables.byTime(attachmentTable, range);
  }

  leaseRows<Name extends LeaseTableName>(table: Name, range: RowRange): Promise<RowPage<LeaseRows[Name]>> {
    return this.#tables.byName(leaseTables[table], range);
  }

  /** See `ChangeRecordStore.get`. */
  kept(index: LogIndex): Uint8Array | undefined {
    return this.#changeRecords?.get(index);
  }

  stage(
    ordinal: number,
    writes: readonly StateWrite[],
    machineState: MachineState,
    { configuration, kept, logStart }: EntryExtras,
  ): StagedChange {
    this.views.beforeWrites(writes);
    let overlayKeys: string[] = emptyList();
    let rowWrites: RowWrite[] = emptyList();
    let bytes = 4 * recordOverheadBytes + (configuration?.body.length ?? 0) + (kept?.length ?? 0);
    for (const write of writes) {
      if (isValueWrite(write)) {
        overlayKeys = appended(overlayKeys, this.#values.stage(ordinal, write));
        bytes += valueWriteBytes(write);
      } else {
        if (write.type === 'restore') this.#restoreRecord = write.record;
        if (write.type === 'range') this.#rangeRecord = write.record;
        if (write.type === 'transaction') this.#transactions?.set(write.slot, write.record);
        if (write.type === 'commit_horizon' && this.#transactions !== undefined)
          this.#transactions.commitHorizon = write.revision;
        const rowWrite = rowWriteOf(write);
        this.#tables.stage(ordinal, rowWrite, machineState);
        rowWrites = appended(rowWrites, rowWrite);
        bytes += rowWriteBytes(rowWrite);
      }
    }
    this.#newestOrdinal = ordinal;
    this.#pendingOrdinal = ordinal;
    this.#appliedIndex = machineState.appliedIndex;
    this.#hasHeader = true;
    if (configuration !== undefined) this.#configurationIndex = configuration.index;
    if (kept !== undefined) {
      this.#changeRecords ??= new ChangeRecordStore(this.#database, this.partition, []);
      this.#changeRecords.stage(machineState.appliedIndex as LogIndex, kept);
    }
    return {
      ordinal,
      area: this.#area,
      writes,
      overlayKeys,
      rowWrites,
      machineState,
      configuration,
      configurationIndex: this.#configurationIndex,
      kept,
      logStart,
      bytes,
    };
  }

  /** Adds the change to a batch whose last change has the ordinal `batchEnd`. Returns the bytes added. */
  encode(change: StagedChange, batchEnd: number, batch: DatabaseBatch, scratch: Scratch): number {
    const { partition } = this;
    const { area, machineState, configuration, configurationIndex, kept, logStart } = change;
    let bytes = this.#values.encode(change, batchEnd, batch, scratch);
    for (const write of change.rowWrites) bytes += encodeRowWrite(write, { partition, area }, batch, scratch);
    if (kept !== undefined) {
      assert(this.#changeRecords !== undefined, 'a change record is staged before it is encoded');
      bytes += this.#changeRecords.encode(machineState.appliedIndex as LogIndex, kept, batch, scratch);
    }
    if (configuration !== undefined) {
      bytes += putRecord(batch, encodeConfigurationRecord(scratch, partition, configuration));
    }
    // The group's newest change does the rest if it is in the same batch.
    if (this.#newestOrdinal > change.ordinal && this.#newestOrdinal <= batchEnd) return bytes;
    if (logStart !== undefined) this.#changeRecords?.deleteBefore(logStart, batch);
    this.#stateHeaders.set(partition, { machineState, area, configurationIndex });
    return bytes;
  }

  /** The database now has this change and all others up to `batchEnd`. */
  durable(change: StagedChange, batchEnd: number): void {
    this.#durableAppliedIndex = change.machineState.appliedIndex as LogIndex;
    if (this.#shrinkage.hasShrunk(change.machineState)) this.#onBulkDelete?.(this.partition);
    if (change.kept !== undefined) this.#changeRecords?.durable(this.#durableAppliedIndex);
    if (this.#pendingOrdinal !== undefined && this.#pendingOrdinal > batchEnd) {
      this.#values.durable(change);
      for (const write of change.rowWrites) this.#tables.durable(change.ordinal, write);
      return;
    }
    this.#pendingOrdinal = undefined;
    this.#values.allDurable();
    this.#tables.allDurable();
  }

  /**
   * Replaces the state in memory with a snapshot. Earlier changes are no longer visible, but may still be written to
   * the area they were staged for, which stays live on disk until `encodeInstalled`.
   */
  install({ machineState, area, configuration }: StagedSnapshotRecord): void {
    this.views.pinAll();
    this.#values.install(area);
    this.#restoreRecord = undefined;
    this.#rangeRecord = undefined;
    this.#transactions = undefined;
    this.#tables.install({ partition: this.partition, area }, machineState);
    this.#area = area;
    this.#pendingOrdinal = undefined;
    this.#appliedIndex = machineState.appliedIndex;
    this.#configurationIndex = configuration?.index;
    this.#hasHeader = true;
  }

  /** Makes the installed snapshot the live state on disk. Returns the bytes added. */
  encodeInstalled(
    { machineState, area, configuration }: StagedSnapshotRecord,
    batch: DatabaseBatch,
    scratch: Scratch,
  ): number {
    // The log up to the snapshot is gone. An empty snapshot deletes the replica, and with it the whole log.
    const logStart = machineState.appliedIndex === 0 ? Infinity : machineState.appliedIndex + 1;
    this.#changeRecords?.deleteBefore(logStart as LogIndex, batch);
    this.#stateHeaders.set(this.partition, { machineState, area, configurationIndex: configuration?.index });
    if (configuration !== undefined) {
      return putRecord(batch, encodeConfigurationRecord(scratch, this.partition, configuration));
    }
    batch.delete(groupKey(this.partition, RecordKind.configuration));
    return 0;
  }

  installDurable({ machineState }: StagedSnapshotRecord): void {
    // The same batch may have held later changes.
    this.#durableAppliedIndex = Math.max(this.#durableAppliedIndex, machineState.appliedIndex) as LogIndex;
  }

  /**
   * The state header that the next queued write must include, unless an earlier write does. A group has a header from
   * its first state batch on, so recovery treats records without one as corruption.
   */
  takeFirstHeader(): StateHeader | undefined {
    if (this.#hasHeader) return undefined;
    this.#hasHeader = true;
    return { machineState: this.#firstState, area: this.#area, configurationIndex: this.#configurationIndex };
  }

  /** Adds the result of `takeFirstHeader` to the batch that is being encoded. */
  encodeFirstHeader(header: StateHeader): void {
    this.#stateHeaders.set(this.partition, header);
  }
}
