/** A parent and its child in plain maps, and the steps of the split between them. */
import type { SplitStep } from '../../../src/core/kv/commands/split-codec.ts';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import { neverLoaded } from '../../../src/core/kv/range-record.ts';
import type { SplitRow } from '../../../src/core/kv/split-rows.ts';
import { Partition } from './partition.ts';

export const whole = { from: 0, to: 0xffff_ffff };
export const upper = { from: 0x8000_0000, to: 0xffff_ffff };

/** The first key with this prefix that stays in the parent, or that moves. */
export function keyThat(does: 'stays' | 'moves', prefix = 'k'): string {
  let number = 0;
  while (keyHash(Buffer.from(`${prefix}${number}`)) >= upper.from !== (does === 'moves')) number += 1;
  return `${prefix}${number}`;
}

export class SplitPartition extends Partition {
  static child(): SplitPartition {
    return Object.assign(new SplitPartition(), { initial: neverLoaded });
  }

  /** Returns whether the step was accepted. */
  step(step: SplitStep): boolean {
    const { result } = this.apply({ type: 'split', ...step });
    return result.type === 'split' && result.accepted;
  }

  /** Returns the number of the attempt. */
  begin(): number {
    this.step({ step: 'begin', range: whole });
    return this.state.appliedIndex;
  }

  /** The step that narrows this partition if it is its next entry. */
  narrowing(attempt: number, loads = 0): SplitStep {
    const start = { generation: 1, index: 0 };
    const child = { partition: 2, ...upper, index: this.state.appliedIndex + 1, revision: 0, start };
    return { step: 'narrow', attempt, loads, child, keys: 0, bytes: 0 };
  }
}

export function valueRow(key: string, value: string | undefined, revision = 7): SplitRow {
  const fields = { contentType: 'text/plain', revision, generation: 1, expiresAt: 0 };
  const record = value === undefined ? undefined : { value: Buffer.from(value), ...fields };
  return { table: 'value', key: Buffer.from(key), record };
}
