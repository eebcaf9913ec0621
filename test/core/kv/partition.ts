/** One partition's state in plain maps, changed only by applying entries. */
import { encodeCommand, stampCommand } from '../../../src/core/kv/command.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import { applyCommand, emptyMachineState, type Applied } from '../../../src/core/kv/machine.ts';
import { neverRestored } from '../../../src/core/kv/restore-record.ts';
import { formatLeaseId, type Attachment, type LeaseRecord } from '../../../src/core/kv/leases.ts';
import { encodeTransactionRecord, readTransactionRecord } from '../../../src/core/kv/intents.ts';
import { TransactionTable } from '../../../src/core/kv/transaction-table.ts';
import { ByteReader } from '../../../src/core/kv/byte-reader.ts';
import { ByteWriter } from '../../../src/core/kv/byte-writer.ts';
import { neverSplit, readRangeRecord, writeRangeRecord, type RangeRecord } from '../../../src/core/kv/range-record.ts';
import { idempotencyTable } from '../../../src/storage/system-tables/idempotency.ts';
import type { DeleteOperation } from '../../../src/core/kv/commands/delete.ts';
import type { GetOperation } from '../../../src/core/kv/commands/get.ts';
import type { PutOperation } from '../../../src/core/kv/commands/put.ts';
import type { IncrementOperation } from '../../../src/core/kv/commands/increment.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import type { TouchOperation } from '../../../src/core/kv/commands/touch.ts';
import {
  unconditional,
  type Conditions,
  type Dedup,
  type MachineState,
  type IdempotencyRecord,
  type StateReader,
  type StateWrite,
  type ValueRecord,
} from '../../../src/core/kv/types.ts';

export const generation = 1;

interface When {
  readonly limitFactor?: number;
  readonly logTime?: number;
  readonly rangeEpoch?: number;
  readonly dedup?: Dedup;
  readonly generation?: number;
}

export class Partition {
  readonly records = new Map<string, ValueRecord>();
  readonly remembered = new Map<string, IdempotencyRecord>();
  readonly leases = new Map<string, LeaseRecord>();
  readonly attachments = new Map<string, Attachment>();
  leaseCount = 0;
  readonly transactions = new TransactionTable();
  #sessionHorizon = -1;
  restoreRecord = neverRestored;
  rangeRecord: RangeRecord | undefined;
  /** In force until there is a range record. */
  initial = neverSplit;
  state: MachineState = emptyMachineState;
  readonly #reader: StateReader = {
    get: (key) => this.records.get(text(key)),
    header: (key) => {
      const record = this.records.get(text(key));
      return record && { ...record, valueBytes: record.value.length };
    },
    restoreRecord: () => this.restoreRecord,
    rangeRecord: () => this.rangeRecord,
    remembered: (name) => this.remembered.get(text(name)),
    sessionHorizon: () => this.#sessionHorizon,
    lease: (id) => this.leases.get(formatLeaseId(id)),
    transactions: () => this.transactions,
    leaseCount: () => this.leaseCount,
    attachment: (key) => this.attachments.get(text(key)),
  };

  /** Applies the next entry. */
  apply(command: Command, when: When = {}): Applied {
    const { logTime = 1000, rangeEpoch = 1, limitFactor = 1, dedup } = when;
    const body = encodeCommand(command, dedup);
    stampCommand(body, { logTime, rangeEpoch, generation: when.generation ?? generation, limitFactor });
    const index = this.state.appliedIndex + 1;
    const applied = applyCommand({ epoch: 1, initial: this.initial }, this.#reader, this.state, {
      index,
      term: 2,
      body,
    });
    for (const write of applied.writes) this.#write(write);
    this.state = applied.state;
    return applied;
  }

  value(key: string): string | undefined {
    const record = this.records.get(key);
    return record && Buffer.from(record.value).toString();
  }

  #write(write: StateWrite): void {
    switch (write.type) {
      case 'put':
        this.records.set(text(write.key), write.record);
        break;
      case 'delete':
        this.records.delete(text(write.key));
        break;
      case 'remember': {
        // Round-trips through the encoding, as storage does.
        const fields = Buffer.from(idempotencyTable.encode(write.remembered));
        this.remembered.set(text(write.name), idempotencyTable.decode(new ByteReader(fields)));
        break;
      }
      case 'restore':
        this.restoreRecord = write.record;
        break;
      case 'range':
        this.rangeRecord = readRangeRecord(new ByteReader(writeRangeRecord(new ByteWriter(), write.record).finish()));
        break;
      case 'lease':
        if (write.record === undefined) this.leases.delete(formatLeaseId(write.id));
        else this.leases.set(formatLeaseId(write.id), write.record);
        break;
      case 'attachment':
        if (write.attachment === undefined) this.attachments.delete(text(write.key));
        else this.attachments.set(text(write.key), write.attachment);
        break;
      case 'transaction': {
        const { slot, record } = write;
        this.transactions.set(slot, record && readTransactionRecord(new ByteReader(encodeTransactionRecord(record))));
        break;
      }
      case 'slot_count':
        break;
      case 'commit_horizon':
        this.transactions.commitHorizon = write.revision;
        break;
      case 'lease_count':
        this.leaseCount = write.count;
        break;
      case 'horizon':
        this.#sessionHorizon = write.issuedAt;
        break;
      case 'forget':
        this.remembered.delete(text(write.name));
    }
  }
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}

export function put(key: string, value: string, more: Partial<PutOperation> = {}): PutOperation {
  const content = { key: Buffer.from(key), value: Buffer.from(value), contentType: 'text/plain' };
  return { type: 'put', ...content, ttlMs: 0, conditions: unconditional, ...more };
}

export function del(key: string, conditions: Conditions = unconditional): DeleteOperation {
  return { type: 'delete', key: Buffer.from(key), conditions };
}

export function get(key: string): GetOperation {
  return { type: 'get', key: Buffer.from(key) };
}

export function increment(key: string, by = 1n, more: Partial<IncrementOperation> = {}): IncrementOperation {
  return { type: 'increment', key: Buffer.from(key), by, ttlMs: 0, conditions: unconditional, ...more };
}

export function touch(key: string, ttlMs: number, conditions: Conditions = unconditional): TouchOperation {
  return { type: 'touch', key: Buffer.from(key), ttlMs, conditions };
}

export function batch(...operations: readonly Operation[]): Command {
  return { type: 'batch', items: operations.map((operation) => ({ operation, dedup: undefined })) };
}

export function transaction(...then: readonly Operation[]): Command {
  return { type: 'transaction', compare: [], then, otherwise: [] };
}

export function match(...revisions: readonly number[]): Conditions {
  return { match: revisions.map((revision) => ({ generation, revision })), noneMatch: undefined };
}

/** A request's name, and a digest made of one byte. */
export function named(name: string, digest = 1): Dedup {
  return { name: Buffer.from(name), digest: Buffer.alloc(16, digest) };
}
