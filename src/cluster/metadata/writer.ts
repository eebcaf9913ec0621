/**
 * Writes records of the metadata group atomically, and only if each still has the revision that was read. A controller
 * that does not know it was deposed therefore cannot overwrite its successor's changes.
 */
import { encodeCommand } from '../../core/kv/command.ts';
import type { Operation } from '../../core/kv/commands/operation.ts';
import type { Comparison } from '../../core/kv/commands/transaction.ts';
import { unconditional } from '../../core/kv/types.ts';
import type { LocalReplicas } from '../routing/local-replicas.ts';
import { encodeRecord, keyOfRecord, metadataPartition, type MetadataRecord } from '../map/records.ts';

/** `revision` is that of the record as it was read, or 0 if it did not exist. */
export type RecordChange =
  | { readonly type: 'put'; readonly record: MetadataRecord; readonly revision: number }
  | { readonly type: 'delete'; readonly record: MetadataRecord; readonly revision: number };

/** A record that must be unchanged. `revision` is 0 if it must not exist. */
export interface RevisionGuard {
  readonly key: Uint8Array;
  readonly revision: number;
}

/** `lost`: a concurrent write won, or the outcome is unknown. The caller must read the records again. */
export type Written = 'written' | 'lost';

export class MetadataWriter {
  readonly #replicas: Pick<LocalReplicas, 'execute'>;

  constructor(replicas: Pick<LocalReplicas, 'execute'>) {
    this.#replicas = replicas;
  }

  async write(
    changes: readonly RecordChange[],
    deadlineAt: number,
    guards: readonly RevisionGuard[] = [],
  ): Promise<Written> {
    const changed = changes.map(({ record, revision }): RevisionGuard => ({ key: keyOfRecord(record), revision }));
    const compare = [...changed, ...guards].map(({ key, revision }): Comparison => {
      return {
        key,
        exists: revision > 0,
        revision: revision > 0 ? revision : undefined,
        version: undefined,
        value: undefined,
      };
    });
    const then = changes.map(operationOf);
    const body = encodeCommand({ type: 'transaction', compare, then, otherwise: [] });
    const key = then[0]?.key;
    if (key === undefined) return 'written';
    const outcome = await this.#replicas.execute(metadataPartition, { type: 'write', key, body }, deadlineAt);
    const { result } = outcome.type === 'done' ? outcome : {};
    return result?.type === 'transaction' && result.succeeded ? 'written' : 'lost';
  }
}

function operationOf({ type, record }: RecordChange): Operation {
  const key = keyOfRecord(record);
  if (type === 'delete') return { type, key, conditions: unconditional };
  return { type, key, value: encodeRecord(record), contentType: '', ttlMs: 0, conditions: unconditional };
}
