/**
 * Changes the lease records of one partition (`../leases.ts`). Every step checks its own precondition, so a delayed or
 * repeated one is harmless. The result lists the records that the step named, as they are after it.
 *
 * Encoding: the code, u8 position in `steps`, then the step's fields in the order of `LeaseCommand`. A list has a u16
 * count, a text a u8 length and a key a u16 length. An optional field follows a flag byte.
 */
import { CommandFormatError, type ByteReader } from '../byte-reader.ts';
import { ByteWriter } from '../byte-writer.ts';
import type { EntryEffects } from '../entry-effects.ts';
import {
  formatLeaseId,
  isStub,
  leaseGraceMs,
  leaseRecordsMax,
  readLeaseId,
  writeLeaseId,
  type LeaseId,
  type LeaseRecord,
} from '../leases.ts';
import type { CommandResult } from '../types.ts';
import type { CommandSpec } from './spec.ts';

export type LeaseCommand = { readonly type: 'lease' } & LeaseStep;

export type LeaseStep =
  | { readonly step: 'grant'; readonly home: number; readonly ttlMs: number; readonly owner: string }
  /** With `owner`, the leases of other owners stay unchanged. `end` also closes stubs. */
  | { readonly step: 'renew' | 'end'; readonly ids: readonly LeaseId[]; readonly owner: string | undefined }
  | { readonly step: 'expire'; readonly ids: readonly LeaseId[] }
  | { readonly step: 'open'; readonly id: LeaseId; readonly owner: string }
  | { readonly step: 'register'; readonly id: LeaseId; readonly partition: number }
  | { readonly step: 'activate'; readonly id: LeaseId; readonly revision: number }
  /**
   * Deletes those of `keys` whose lease has ended, and drops obsolete attachments. Then removes the ended records among
   * `forget`. The proposer must have seen that they have no other attachments.
   */
  | { readonly step: 'detach'; readonly keys: readonly Uint8Array[]; readonly forget: readonly LeaseId[] };

const steps = ['grant', 'renew', 'end', 'expire', 'open', 'register', 'activate', 'detach'] as const;

export const lease: CommandSpec<LeaseCommand> = {
  code: 19,
  bytes: (command) => 1 + encode(command).length,
  write(body, at, command) {
    const fields = encode(command);
    body.set(fields, at + 1);
    return at + 1 + fields.length;
  },
  read(reader) {
    const step = decode(reader);
    reader.end('a lease command');
    return { type: 'lease', ...step };
  },
  keys: keysOf,
  // A full disk must neither end leases nor keep their keys.
  grows: ({ step }) => step === 'grant' || step === 'open',
  implies: (command) => keysOf(command).map((key) => ({ type: 'delete', key, operation: 0 })),
  apply,
};

export function isRenewal(body: Buffer, at: number): boolean {
  return body[at] === lease.code && steps[body.readUInt8(at + 1)] === 'renew';
}

function apply(entry: EntryEffects, command: LeaseCommand): CommandResult {
  const { revision, logTime } = entry;
  switch (command.step) {
    case 'grant': {
      const { home, ttlMs, owner } = command;
      const id = { home, revision };
      return create(entry, { id, state: 'active', revision, ttlMs, expiresAt: logTime + ttlMs, owner, stubs: [] });
    }
    case 'renew':
      return update(entry, command.ids, (record) => {
        if (isStub(record) || !belongsTo(record, command.owner)) return undefined;
        if (logTime >= record.expiresAt + leaseGraceMs) return { state: 'ended' };
        return { expiresAt: logTime + record.ttlMs };
      });
    case 'end':
      return update(entry, command.ids, (record) => (belongsTo(record, command.owner) ? ended : undefined));
    case 'expire':
      // Safety: the lease may have been renewed since the leader found it overdue.
      return update(entry, command.ids, (record) =>
        !isStub(record) && record.expiresAt <= logTime ? ended : undefined,
      );
    case 'open': {
      const { id, owner } = command;
      const existing = entry.leases.get(id);
      if (existing !== undefined) return { type: 'leases', records: [existing] };
      return create(entry, { id, state: 'pending', revision, ttlMs: 0, expiresAt: 0, owner, stubs: [] });
    }
    case 'register':
      return update(entry, [command.id], ({ stubs }) =>
        stubs.includes(command.partition) ? undefined : { stubs: [...stubs, command.partition] },
      );
    case 'activate':
      // Safety: a stub that was opened after the registration may be unknown to a revocation that has already finished.
      return update(entry, [command.id], (stub) => (stub.revision === command.revision ? active : undefined));
    case 'detach':
      for (const key of command.keys) detach(entry, key);
      for (const id of command.forget) if (entry.leases.get(id)?.state === 'ended') entry.leases.set(id, undefined);
      return { type: 'leases', records: [] };
  }
}

const ended = { state: 'ended' } as const;
const active = { state: 'active' } as const;

function belongsTo(record: LeaseRecord, owner: string | undefined): boolean {
  return owner === undefined || record.owner === owner;
}

function create(entry: EntryEffects, record: LeaseRecord): CommandResult {
  if (entry.leases.count() >= leaseRecordsMax * entry.limitFactor) {
    return { type: 'rejected', reason: 'too_many_leases' };
  }
  if (isStub(record)) entry.leases.set(record.id, record);
  else entry.leases.grant(record);
  return { type: 'leases', records: [record] };
}

/** Safety: no step changes a record that has ended, or creates one that is missing. */
function update(
  entry: EntryEffects,
  ids: readonly LeaseId[],
  changeOf: (record: LeaseRecord) => Partial<LeaseRecord> | undefined,
): CommandResult {
  const records = new Map<string, LeaseRecord>();
  for (const id of ids) {
    const record = entry.leases.get(id);
    if (record === undefined) continue;
    let change = record.state === 'ended' ? undefined : changeOf(record);
    if (change?.state === 'ended') change = { ...change, stubs: withHeirs(entry, record) };
    if (change !== undefined) entry.leases.set(id, { ...record, ...change });
    records.set(formatLeaseId(id), { ...record, ...change });
  }
  return { type: 'leases', records: [...records.values()] };
}

/**
 * Safety: a split gives the child a stub for every record of its parent, without a registration. The record lists those
 * children when it ends, so the cleanup reaches them. A parent narrows only while none of its records has ended.
 */
function withHeirs(entry: EntryEffects, { revision, stubs }: LeaseRecord): readonly number[] {
  const heirs = entry.rangeRecord()?.children.filter((child) => child.revision > revision) ?? [];
  return [...new Set([...stubs, ...heirs.map(({ partition }) => partition)])];
}

function detach(entry: EntryEffects, key: Uint8Array): void {
  const attachment = entry.leases.attachment(key);
  if (attachment === undefined) return;
  // Safety: only the attached version belongs to the lease. A later write without the lease stays.
  if (entry.header(key)?.revision === attachment.revision) {
    if (entry.leases.get(attachment.lease)?.state === 'active') return;
    entry.delete(key);
  }
  entry.leases.detach(key);
}

function keysOf(command: LeaseCommand): readonly Uint8Array[] {
  return command.step === 'detach' ? command.keys : [];
}

function encode(command: LeaseCommand): Buffer {
  const writer = new ByteWriter().u8(steps.indexOf(command.step));
  const writeIds = (ids: readonly LeaseId[]): ByteWriter => writer.list(ids, (id) => writeLeaseId(writer, id));
  switch (command.step) {
    case 'grant':
      return writer.u32(command.home).u32(command.ttlMs).shortText(command.owner).finish();
    case 'renew':
    case 'end':
      writeIds(command.ids).flag(command.owner !== undefined);
      return (command.owner === undefined ? writer : writer.shortText(command.owner)).finish();
    case 'expire':
      return writeIds(command.ids).finish();
    case 'open':
      return writeLeaseId(writer, command.id).shortText(command.owner).finish();
    case 'register':
      return writeLeaseId(writer, command.id).u32(command.partition).finish();
    case 'activate':
      return writeLeaseId(writer, command.id).u64(command.revision).finish();
    case 'detach':
      writer.list(command.keys, (key) => writer.key(key));
      return writeIds(command.forget).finish();
  }
}

function decode(reader: ByteReader): LeaseStep {
  const step = steps[reader.u8()];
  if (step === undefined) throw new CommandFormatError('unknown lease step');
  const readIds = (): LeaseId[] => reader.list(() => readLeaseId(reader));
  const readOwner = (): string => reader.text(reader.u8());
  switch (step) {
    case 'grant':
      return { step, home: reader.u32(), ttlMs: reader.u32(), owner: readOwner() };
    case 'renew':
    case 'end':
      return { step, ids: readIds(), owner: reader.flag() ? readOwner() : undefined };
    case 'expire':
      return { step, ids: readIds() };
    case 'open':
      return { step, id: readLeaseId(reader), owner: readOwner() };
    case 'register':
      return { step, id: readLeaseId(reader), partition: reader.u32() };
    case 'activate':
      return { step, id: readLeaseId(reader), revision: reader.u64() };
    case 'detach':
      return { step, keys: reader.list(() => reader.bytes(reader.u16())), forget: readIds() };
  }
}
