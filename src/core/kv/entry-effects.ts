/** The changes of one log entry so far. Commands read and write through it, so later operations see earlier ones. */
import { asBuffer } from '../../base/bytes.ts';
import { appended, emptyList } from '../../base/lists.ts';
import type { RangeRecord } from './range-record.ts';
import type { RestoreRecord } from './restore-record.ts';
import type { Intent, TransactionRecord } from './intents.ts';
import type { Version } from './revision.ts';
import type { ReadonlyTransactionTable } from './transaction-table.ts';
import { LeaseEffects, type AttachedLease } from './lease-effects.ts';
import {
  isExpired,
  type IdempotencyRecord,
  type MachineState,
  type RecordHeader,
  type RememberedResult,
  type RequestName,
  type SessionRecord,
  type StateEvent,
  type StateReader,
  type StateWrite,
  type ValueRecord,
} from './types.ts';

/** A key that the entry has accessed. */
interface Touched {
  readonly key: Uint8Array;
  /** The key's header before the entry. */
  readonly original: RecordHeader | undefined;
  /** It had expired when the entry first accessed it, and counts as absent. */
  readonly expired: boolean;
  /** `'original'` while it is unchanged. */
  current: ValueRecord | 'original' | undefined;
  /** The lease of the value that the entry wrote. */
  lease: AttachedLease | undefined;
}

interface EntryStamp extends Version {
  readonly logTime: number;
  readonly limitFactor?: number;
}

const linearSearchMax = 16;

export class EntryEffects {
  /** With `generation`, the version of every value that the entry writes. */
  revision: number;
  generation: number;
  /** Keys that expire by this time are absent. */
  logTime: number;
  /** See `CommandStamp`. */
  limitFactor: number;
  /** Set if the entry's writes have the version of an earlier entry. */
  preparedVersion: Version | undefined;
  /** The number of keys in the partition before this entry. */
  readonly keysBefore: number;
  readonly #reader: StateReader;
  #restoreRecord: RestoreRecord | undefined;
  /** In order of first access. */
  #touched: Touched[] = emptyList();
  /** An index of `#touched`, built once that exceeds `linearSearchMax`. */
  #byName: Map<string, Touched> | undefined;
  /** Changes to idempotency records, in order. Few entries have any. */
  #tableWrites: StateWrite[] | undefined;
  #names: Map<string, IdempotencyRecord | undefined> | undefined;
  /** Session records that this entry created, and may therefore still change. */
  #ownSessions: Set<SessionRecord> | undefined;
  #sessionHorizon: number | undefined;
  #leases: LeaseEffects | undefined;
  #recordsAdded = 0;
  #rewrittenBytes = 0;

  constructor(reader: StateReader, { revision, generation, logTime, limitFactor = 1 }: EntryStamp, keysBefore: number) {
    this.keysBefore = keysBefore;
    this.#reader = reader;
    this.revision = revision;
    this.generation = generation;
    this.logTime = logTime;
    this.limitFactor = limitFactor;
  }

  /** The `expiresAt` for a TTL that starts with this entry. 0 means never, in both. */
  expiryAfter(ttlMs: number): number {
    return ttlMs === 0 ? 0 : this.logTime + ttlMs;
  }

  /** Undefined for a key that is absent or expired. */
  header(key: Uint8Array): Omit<RecordHeader, 'valueBytes'> | undefined {
    const { current, original } = this.#touch(key);
    return current === 'original' ? original : current;
  }

  record(key: Uint8Array): ValueRecord | undefined {
    const { current } = this.#touch(key);
    return current === 'original' ? this.#reader.get(key) : current;
  }

  /** The size of the key's value without loading it; 0 if the key is absent. */
  valueBytes(key: Uint8Array): number {
    const { current, original } = this.#touch(key);
    return (current === 'original' ? original?.valueBytes : current?.value.length) ?? 0;
  }

  /** The lease that the key's current version is attached to. It may have ended. */
  leaseOf(key: Uint8Array): AttachedLease | undefined {
    const revision = this.header(key)?.revision;
    if (revision === this.revision) return this.#touch(key).lease;
    const attachment = revision === undefined ? undefined : this.leases.attachment(key);
    if (attachment === undefined || attachment.revision !== revision) return undefined;
    return { id: attachment.lease, revision: attachment.recordRevision };
  }

  /** Stores a new value, whose version must be this entry's. */
  put(key: Uint8Array, record: ValueRecord, lease?: AttachedLease): void {
    const touched = this.#touch(key);
    touched.current = record;
    touched.lease = lease;
  }

  /** Stores the key's current value and version again, with other metadata. */
  rewrite(key: Uint8Array, record: ValueRecord): void {
    this.#touch(key).current = record;
    this.#rewrittenBytes += record.value.length;
  }

  get rewrittenBytes(): number {
    return this.#rewrittenBytes;
  }

  delete(key: Uint8Array): void {
    this.#touch(key).current = undefined;
  }

  /** Removes the key if it has expired. Returns whether it had, and was at `version`. */
  expire(key: Uint8Array, version: Version): boolean {
    const { expired, original } = this.#touch(key);
    return expired && original?.revision === version.revision && original.generation === version.generation;
  }

  /** The table as it was before this entry. */
  get transactions(): ReadonlyTransactionTable {
    return this.#reader.transactions();
  }

  /** An entry uses at most one new slot. */
  setTransaction(slot: number, record: TransactionRecord | undefined): void {
    const writes = (this.#tableWrites ??= []);
    if (slot >= this.transactions.slotCount) writes.push({ type: 'slot_count', count: slot + 1 });
    writes.push({ type: 'transaction', slot, record });
  }

  /** At most once in an entry. Returns whether the horizon was below `revision`. */
  maybeRaiseCommitHorizon(revision: number): boolean {
    if (revision <= this.transactions.commitHorizon) return false;
    (this.#tableWrites ??= []).push({ type: 'commit_horizon', revision });
    return true;
  }

  /** A copy for a trial run, whose changes are discarded. It sees none of this entry's changes. */
  fork(): EntryEffects {
    return new EntryEffects(this.#reader, this, this.keysBefore);
  }

  /**
   * Runs `write` with the version and log time of an intent. The entry must access no key outside it. Safety: no limit
   * applies, because the prepare has passed its own, and this entry may have a lower factor.
   */
  asOf({ revision, generation, at }: Intent, write: () => void): void {
    const { logTime, limitFactor } = this;
    this.preparedVersion = { revision, generation };
    Object.assign(this, { revision, generation, logTime: at, limitFactor: Infinity });
    write();
    this.logTime = logTime;
    this.limitFactor = limitFactor;
  }

  get leases(): LeaseEffects {
    return (this.#leases ??= new LeaseEffects(this.#reader));
  }

  remembered(name: RequestName, expectedAt?: number): IdempotencyRecord | undefined {
    const names = (this.#names ??= new Map<string, IdempotencyRecord | undefined>());
    const text = nameOf(name);
    if (!names.has(text)) names.set(text, this.#reader.remembered(name, expectedAt));
    return names.get(text);
  }

  /** The session's record for this sequence number, to add results to. `create` makes it on the entry's first call. */
  writeSession(name: RequestName, sequence: number, create: (before?: SessionRecord) => SessionRecord): SessionRecord {
    const before = this.remembered(name) as SessionRecord | undefined;
    if (before?.sequence === sequence && this.#ownSessions?.has(before) === true) return before;
    const record = create(before);
    (this.#ownSessions ??= new Set()).add(record);
    this.#changeName(name, record, { type: 'remember', name, remembered: record, previousAt: before?.at });
    if (before === undefined) this.#recordsAdded += 1;
    return record;
  }

  sessionHorizon(): number {
    return (this.#sessionHorizon ??= this.#reader.sessionHorizon());
  }

  raiseSessionHorizon(issuedAt: number): void {
    if (issuedAt <= this.sessionHorizon()) return;
    this.#sessionHorizon = issuedAt;
    (this.#tableWrites ??= []).push({ type: 'horizon', issuedAt });
  }

  remember(name: RequestName, remembered: RememberedResult): void {
    this.#changeName(name, remembered, { type: 'remember', name, remembered });
    this.#recordsAdded += 1;
  }

  forget(name: RequestName, at: number): boolean {
    if (this.remembered(name, at)?.at !== at) return false;
    this.#changeName(name, undefined, { type: 'forget', name, at });
    this.#recordsAdded -= 1;
    return true;
  }

  /** Stores a record as another partition has it. Undefined removes it. */
  replaceRemembered(name: RequestName, remembered: IdempotencyRecord | undefined): void {
    const before = this.remembered(name);
    if (remembered === undefined) {
      if (before !== undefined) this.forget(name, before.at);
      return;
    }
    this.#changeName(name, remembered, { type: 'remember', name, remembered, previousAt: before?.at });
    if (before === undefined) this.#recordsAdded += 1;
  }

  #changeName(name: RequestName, now: IdempotencyRecord | undefined, write: StateWrite): void {
    (this.#names ??= new Map()).set(nameOf(name), now);
    (this.#tableWrites ??= []).push(write);
  }

  restoreRecord(): RestoreRecord {
    return this.#restoreRecord ?? this.#reader.restoreRecord();
  }

  setRestoreRecord(record: RestoreRecord): void {
    this.#restoreRecord = record;
    (this.#tableWrites ??= []).push({ type: 'restore', record });
  }

  /** The record as it was before this entry. */
  rangeRecord(): RangeRecord | undefined {
    return this.#reader.rangeRecord();
  }

  setRangeRecord(record: RangeRecord): void {
    (this.#tableWrites ??= []).push({ type: 'range', record });
  }

  /** Reverts all changes to keys. Expired keys that were accessed are still removed. */
  undo(): void {
    for (const touched of this.#touched) touched.current = touched.expired ? undefined : 'original';
  }

  /** The writes and watch events of the entry, and the machine state after it. */
  outcome(
    state: MachineState,
    entry: { readonly index: number; readonly term: number },
  ): {
    readonly writes: readonly StateWrite[];
    readonly events: readonly StateEvent[];
    readonly state: MachineState;
  } {
    let writes: StateWrite[] = emptyList();
    let events: StateEvent[] = emptyList();
    let { keys, bytes, expiring } = state;
    for (const { key, original, expired, current, lease } of this.#touched) {
      if (current === 'original') continue;
      const expiresBefore = original?.expiresAt ?? 0;
      if (expired) events = appended(events, { type: 'expire', key, revision: this.revision });
      if (original !== undefined) {
        keys -= 1;
        bytes -= key.length + original.valueBytes;
        if (expiresBefore !== 0) expiring -= 1;
      }
      if (current !== undefined) {
        keys += 1;
        bytes += key.length + current.value.length;
        if (current.expiresAt !== 0) expiring += 1;
        const write = { type: 'put', key, record: current, expiresBefore } as const;
        writes = appended<StateWrite>(writes, write);
        if (lease !== undefined) this.leases.attach(key, current.revision, lease);
        // A value that was only rewritten has an older revision, and has not changed for watchers.
        if (current.revision === this.revision) events = appended<StateEvent>(events, write);
      } else if (original !== undefined) {
        writes = appended(writes, { type: 'delete', key, expiresBefore });
        if (!expired) events = appended(events, { type: 'delete', key, revision: this.revision });
      }
    }
    if (this.#tableWrites !== undefined) writes = [...writes, ...this.#tableWrites];
    if (this.#leases !== undefined) writes = [...writes, ...this.#leases.writes()];
    const { index, term } = entry;
    const remembered = state.remembered + this.#recordsAdded;
    const after = { appliedIndex: index, appliedTerm: term, logTime: this.logTime, keys, bytes, expiring, remembered };
    return { writes, events, state: after };
  }

  #touch(key: Uint8Array): Touched {
    const all = this.#touched;
    if (all.length <= linearSearchMax) {
      for (const one of all) if (isSame(one.key, key)) return one;
      return this.#load(key);
    }
    // An operation accesses its key several times in a row.
    const latest = all[all.length - 1] as Touched;
    if (latest.key === key) return latest;
    const byName = (this.#byName ??= new Map(all.map((one) => [nameOf(one.key), one])));
    const name = nameOf(key);
    let touched = byName.get(name);
    if (touched === undefined) byName.set(name, (touched = this.#load(key)));
    return touched;
  }

  /** An expired key is removed before any command sees it. */
  #load(key: Uint8Array): Touched {
    const original = this.#reader.header(key);
    const expired = original !== undefined && isExpired(original, this.logTime);
    const touched: Touched = { key, original, expired, current: expired ? undefined : 'original', lease: undefined };
    this.#touched = appended(this.#touched, touched);
    return touched;
  }
}

/** Compares from the end, where similar keys tend to differ. */
function isSame(one: Uint8Array, other: Uint8Array): boolean {
  if (one === other) return true;
  if (one.length !== other.length) return false;
  for (let at = one.length - 1; at >= 0; at -= 1) if (one[at] !== other[at]) return false;
  return true;
}

/** One character per byte, so distinct keys give distinct strings. */
function nameOf(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('latin1');
}
