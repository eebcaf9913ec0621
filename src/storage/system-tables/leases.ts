/** The tables of leases (`core/kv/leases.ts`). Their indexes order rows by a revision in place of a time. */
import { ByteWriter } from '../../core/kv/byte-writer.ts';
import {
  readLeaseId,
  readLeaseRecord,
  writeLeaseId,
  writeLeaseRecord,
  type Attachment,
  type LeaseRecord,
} from '../../core/kv/leases.ts';
import type { LeaseRows, LeaseTableName } from '../../core/ports/storage.ts';
import type { SystemTable } from './system-table.ts';

/** Leases and stubs, named by the encoded id. A renewal leaves the index unchanged. */
export const leaseTable: SystemTable<LeaseRecord> = {
  name: 'lease',
  prefix: Buffer.of(4, 1),
  timeIndex: { prefix: Buffer.of(4, 2), timeOf: ({ revision }) => revision },
  // Every put with the lease reads it.
  isHot: () => true,
  encode: (record) => writeLeaseRecord(new ByteWriter(), record).finish(),
  decode: readLeaseRecord,
};

/** Named by the key. Row: lease id | u64 revision of the lease's record | u64 revision of the value. */
export const attachmentTable: SystemTable<Attachment> = {
  name: 'attachment',
  prefix: Buffer.of(4, 3),
  timeIndex: { prefix: Buffer.of(4, 4), timeOf: ({ recordRevision }) => recordRevision },
  // A client that takes a lock again reuses its key, and that put reads the previous attachment.
  isHot: () => true,
  encode: ({ lease, recordRevision, revision }) =>
    writeLeaseId(new ByteWriter(), lease).u64(recordRevision).u64(revision).finish(),
  decode: (fields) => ({ lease: readLeaseId(fields), recordRevision: fields.u64(), revision: fields.u64() }),
};

export const leaseTables: { readonly [Name in LeaseTableName]: SystemTable<LeaseRows[Name]> } = {
  records: leaseTable,
  attachments: attachmentTable,
};

/** Has at most one row, a u32: the number of rows in `leaseTable`. */
export const leaseCountTable: SystemTable<number> = {
  name: 'lease count',
  prefix: Buffer.of(4, 5),
  encode: (count) => new ByteWriter().u32(count).finish(),
  decode: (fields) => fields.u32(),
};

export const leaseCountName = Buffer.alloc(0);
