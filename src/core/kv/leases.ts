/**
 * The records of leases. A lease lives in one data partition, its home, which alone measures its time. Another
 * partition that holds keys of the lease has a stub for it. `commands/lease.ts` changes the records, and
 * `server/service/leases/` explains the protocol between partitions. Integers are big-endian.
 *
 * ```
 * id      u32 home | u64 revision of the grant
 * record  id | u8 state | u64 revision | u32 TTL in ms | u64 deadline | u8 length | owner | u16 count | u32 partitions
 * ```
 */
import { CommandFormatError, type ByteReader } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';

/** Revisions never repeat within a partition, so neither do ids. */
export interface LeaseId {
  readonly home: number;
  readonly revision: number;
}

/** Stored by position. A state only moves forward, and only a stub is ever `pending`. */
const leaseStates = ['pending', 'active', 'ended'] as const;

/** A lease in its home, or its stub in another partition. */
export interface LeaseRecord {
  readonly id: LeaseId;
  readonly state: (typeof leaseStates)[number];
  /** The revision of the entry that created this record, which identifies it within its partition. */
  readonly revision: number;
  /** 0 in a stub. */
  readonly ttlMs: number;
  /** The deadline in log time. 0 in a stub. */
  readonly expiresAt: number;
  /** The id of the token that granted the lease, or empty. */
  readonly owner: string;
  /** The partitions that may have an active stub. A stub lists none, until it ends in a partition that has split. */
  readonly stubs: readonly number[];
}

/** Ties one version of a key to a lease. It is obsolete once the key has another version or none. */
export interface Attachment {
  readonly lease: LeaseId;
  /** The `revision` of the lease's record in this partition. Attachments are indexed by it. */
  readonly recordRevision: number;
  /** The revision of the value. */
  readonly revision: number;
}

/** The linearizable reads of one partition's lease records. */
export type LeaseQuery =
  | { readonly type: 'records'; readonly ids: readonly LeaseId[] }
  /** Leases and stubs whose `revision` exceeds `after`, in that order. */
  | { readonly type: 'list'; readonly after: number; readonly limit: number }
  /** A page of the keys that are attached to these leases. */
  | { readonly type: 'keys'; readonly ids: readonly LeaseId[]; readonly includeObsolete: boolean };

/**
 * How long after its deadline a lease that has not been ended can still be renewed. It lets holders reach a new leader.
 * Part of the format: replicas with different values would diverge.
 */
export const leaseGraceMs = 3000;

/** The leases and stubs of one partition, which its leader holds in memory. Part of the format. */
export const leaseRecordsMax = 100_000;

/** The id of no lease, because the metadata group grants none. */
export const unknownLease: LeaseId = { home: 0, revision: 0 };

export function isStub({ ttlMs }: LeaseRecord): boolean {
  return ttlMs === 0;
}

export function formatLeaseId({ home, revision }: LeaseId): string {
  return `${home}-${revision}`;
}

/** Ids are opaque to clients, so text that is not an id names an unknown lease. */
export function parseLeaseId(text: string): LeaseId {
  const parts = /^([1-9]\d{0,8})-([1-9]\d{0,15})$/.exec(text);
  const id = { home: Number(parts?.[1]), revision: Number(parts?.[2]) };
  return Number.isSafeInteger(id.revision) ? id : unknownLease;
}

export const leaseIdBytes = 4 + 8;

export function writeLeaseId(writer: ByteWriter, { home, revision }: LeaseId): ByteWriter {
  return writer.u32(home).u64(revision);
}

export function encodeLeaseId(id: LeaseId): Buffer {
  return writeLeaseId(new ByteWriter(), id).finish();
}

export function readLeaseId(reader: ByteReader): LeaseId {
  return { home: reader.u32(), revision: reader.u64() };
}

export function writeLeaseRecord(writer: ByteWriter, record: LeaseRecord): ByteWriter {
  return writeLeaseId(writer, record.id)
    .u8(leaseStates.indexOf(record.state))
    .u64(record.revision)
    .u32(record.ttlMs)
    .u64(record.expiresAt)
    .shortText(record.owner)
    .list(record.stubs, (partition) => writer.u32(partition));
}

export function readLeaseRecord(reader: ByteReader): LeaseRecord {
  const id = readLeaseId(reader);
  const state = leaseStates[reader.u8()];
  if (state === undefined) throw new CommandFormatError('unknown lease state');
  const [revision, ttlMs, expiresAt, owner] = [reader.u64(), reader.u32(), reader.u64(), reader.text(reader.u8())];
  return { id, state, revision, ttlMs, expiresAt, owner, stubs: reader.list(() => reader.u32()) };
}
