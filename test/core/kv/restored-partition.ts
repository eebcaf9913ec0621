/** A partition that is taken through the steps of a restore into generation 5. */
import type { RestoreStep } from '../../../src/core/kv/commands/restore.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import type { Applied } from '../../../src/core/kv/machine.ts';
import { Partition } from './partition.ts';

export const steps = {
  close: { step: 'close' },
  load: { step: 'load', generation: 5 },
  seal: { step: 'seal', backupId: 'ab' },
  commit: { step: 'commit' },
  open: { step: 'open' },
} as const satisfies Record<string, RestoreStep>;

export function imported(key: string, ttlMs = 0): RestoreStep {
  const record = { key: Buffer.from(key), value: Buffer.from('restored'), contentType: '', ttlMs };
  return { step: 'import', records: [record] };
}

export function clear(key: string): RestoreStep {
  return { step: 'clear', keys: [Buffer.from(key)] };
}

export class RestoredPartition extends Partition {
  #generation = 1;

  override apply(command: Command, when: Parameters<Partition['apply']>[1] = {}): Applied {
    return super.apply(command, { generation: this.#generation, ...when });
  }

  /** Returns whether all steps were accepted. Like a leader, raises the generation once the partition is closed. */
  run(attempt: number, ...list: readonly RestoreStep[]): boolean {
    return list.every((step) => {
      const { result } = this.apply({ type: 'restore', attempt, ...step });
      if (this.restoreRecord.phase === 'closed') this.#generation = steps.load.generation;
      return result.type === 'restore' && result.accepted;
    });
  }
}
