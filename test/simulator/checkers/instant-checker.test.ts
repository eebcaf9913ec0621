import { describe, expect, test } from 'vitest';
import { anyCommand } from '../../../src/core/kv/commands/table.ts';
import type { StateWrite } from '../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { LogIndex } from '../../../src/core/raft/types.ts';
import { InstantChecker, type Sighting } from '../../tools/simulator/checkers/instant-checker.ts';
import { QuietChecker } from '../../tools/simulator/protocols/snapshots/quiet-checker.ts';
import { transaction } from '../../core/kv/partition.ts';

const id = { home: 1, revision: 1 };
const timed = { id, at: 0, timeoutMs: 1000 };

function stored(key: string, value: string, expiresAt = 0): StateWrite {
  const record = { value: Buffer.from(value), contentType: '', revision: 1, generation: 1, expiresAt };
  return { type: 'put', key: Buffer.from(key), record, expiresBefore: 0 };
}

function locked(key: string): StateWrite {
  const share = Buffer.alloc(anyCommand.bytes(transaction()));
  anyCommand.write(share, 0, transaction());
  const record = { type: 'intent', ...timed, revision: 1, generation: 1, keys: [Buffer.from(key)], share } as const;
  return { type: 'transaction', slot: 0, record };
}

const decision = { branch: 'then', participants: [] } as const;
const committed: StateWrite = { type: 'transaction', slot: 0, record: { type: 'commit', ...timed, decision } };
const unlocked: StateWrite = { type: 'transaction', slot: 0, record: undefined };

function applier(checker: Pick<InstantChecker, 'applied'>) {
  const indexes = new Map<number, number>();
  return (partition: number, writes: readonly StateWrite[], logTime = 0): void => {
    const appliedIndex = ((indexes.get(partition) ?? 0) + 1) as LogIndex;
    indexes.set(partition, appliedIndex);
    checker.applied(partition as PartitionId, { appliedIndex, logTime }, writes);
  };
}

/** The values of all keys, in the order of the keys. */
function saw(values: string): Sighting {
  const sorted = (keys: Parameters<Sighting['fits']>[0]) => [...keys.keys()].sort().map((key) => keys.get(key)?.value);
  return { describe: () => `saw "${values}"`, fits: (keys) => sorted(keys).join(' ') === values };
}

describe('a read of one instant', () => {
  /** Key a is in partition 1, and b, whose TTL ends at 100, in partition 2. */
  function start() {
    const checker = new InstantChecker(() => true);
    const apply = applier(checker);
    apply(1, [stored('a', 'a1')]);
    apply(2, [stored('b', 'b1', 100)]);
    return { checker, apply };
  }

  test('may show any state between its call and its first response, and no other', () => {
    const read = (...values: string[]) => {
      const { checker, apply } = start();
      apply(1, [stored('a', 'a2')]);
      const { responded, ended } = checker.beginRead();
      apply(1, [stored('a', 'a3')]);
      responded();
      apply(1, [stored('a', 'a4')]);
      ended(values.map(saw));
      return checker.checked;
    };
    expect([read('a2 b1'), read('a3 b1')]).toEqual([1, 1]);
    expect(() => read('a1 b1')).toThrow('saw "a1 b1"');
    expect(() => read('a4 b1')).toThrow('saw "a4 b1"');
    expect(() => read('a2 b1', 'a3 b1')).toThrow('saw "a2 b1"\nand saw "a3 b1"');
  });

  test('shows all of a transaction from its commit on, which is checked at its finish', () => {
    const read = (values: string) => {
      const { checker, apply } = start();
      apply(2, [locked('b')]);
      apply(1, [committed, stored('a', 'a2')]);
      checker.beginRead().ended([saw(values)]);
      expect(checker.unchecked).toBe(1);
      apply(2, [unlocked, stored('b', 'b2')]);
      return checker.checked;
    };
    expect(read('a2 b2')).toBe(1);
    expect(() => read('a2 b1')).toThrow('saw "a2 b1"');
  });

  test('shows an expired key only while it is locked', () => {
    const { checker, apply } = start();
    const read = (values: string) => () => checker.beginRead().ended([saw(values)]);
    apply(2, [locked('b')]);
    apply(2, [], 100);
    expect(read('a1 b1')).not.toThrow();
    expect(read('a1')).toThrow('saw "a1"');
    apply(2, [unlocked], 100);
    expect(read('a1')).not.toThrow();
    expect(read('a1 b1')).toThrow('saw "a1 b1"');
  });
});

describe('a snapshot of quiet keys', () => {
  const partition = 1 as PartitionId;

  /** Entry 1 writes the key, 2 prepares another transaction, 3 is empty, and 4 finishes the transaction. */
  function expire(index: number, compacted: number): void {
    const checker = new QuietChecker('q');
    const apply = applier(checker);
    for (const writes of [[stored('q', 'v')], [locked('x')], [], [unlocked]]) apply(partition, writes);
    checker.compacted(partition, compacted);
    const parts = [{ partition, splits: 0, position: { generation: 1, index, logTime: 0 }, holder: undefined }];
    checker.expired({ name: '', bounds: { from: Buffer.from('q'), to: undefined }, parts });
  }

  test('must not expire while the log shows no change', () => {
    expect(() => expire(1, 1)).toThrow('has expired despite the logs');
    expect(() => expire(4, 4)).toThrow('has expired despite the logs');
  });

  test.each([
    ['a write', 0, 0],
    ['a compaction', 4, 5],
    ['the compaction of a prepare that a later entry finishes', 3, 2],
  ])('may expire after %s', (_cause, index, compacted) => {
    expect(() => expire(index, compacted)).not.toThrow();
  });
});
