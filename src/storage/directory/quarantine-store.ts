/** The list of quarantined replicas. It is a separate file because the databases may be corrupt. */
import path from 'node:path';
import type { ReplicaId } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { QuarantineRecord, QuarantineStore } from '../../core/ports/storage.ts';
import { readChecked, writeChecked } from './checked-file.ts';
import { StorageCorruption } from '../corruption.ts';
import { exists } from './data-directory.ts';

const fileName = 'replicas-in-doubt.json';

/** Throws a StorageCorruption if the file is corrupt, because any replica might then be a quarantined one. */
export function openQuarantineStore(directory: string, beforeWrite?: () => void): QuarantineStore {
  const file = path.join(directory, fileName);
  let records = exists(file) ? decodeRecords(readChecked(file)) : [];
  if (records === undefined) throw new StorageCorruption(`${file} is corrupt`);
  const save = (changed: readonly QuarantineRecord[]): void => {
    beforeWrite?.();
    writeChecked(file, { doubts: changed });
    records = changed;
  };
  const others = (partition: PartitionId): readonly QuarantineRecord[] =>
    (records ?? []).filter((record) => record.partition !== partition);
  return {
    all: () => records ?? [],
    put: (record) => save([...others(record.partition), record]),
    forget: (partition) => save(others(partition)),
  };
}

function decodeRecords(content: unknown): readonly QuarantineRecord[] | undefined {
  const { doubts } = (content ?? {}) as { readonly doubts?: unknown };
  if (!Array.isArray(doubts)) return undefined;
  const decoded = doubts.map(decodeRecord);
  return decoded.every((record) => record !== undefined) ? decoded : undefined;
}

function decodeRecord(value: unknown): QuarantineRecord | undefined {
  const { partition, replicaId, reason, isGone } = (value ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof partition !== 'number' || typeof replicaId !== 'number') return undefined;
  if (typeof reason !== 'string' || typeof isGone !== 'boolean') return undefined;
  return { partition: partition as PartitionId, replicaId: replicaId as ReplicaId, reason, isGone };
}
