/** Which watch is ended when the changes that a node holds back exceed its limit. */
import { expect, test } from 'vitest';
import type { Change } from '../../../../../src/core/kv/changes.ts';
import { bytesOfChange } from '../../../../../src/server/service/watch/buffers.ts';
import type { WatchEnd } from '../../../../../src/server/service/watch/watcher.ts';
import { HeldBudget, type ChangeHolder } from '../../../../../src/server/service/watch/whole/held-budget.ts';

const change: Change = { type: 'delete', key: Buffer.from('k'), revision: 1, generation: 1 };
const changeBytes = bytesOfChange(change);

/** A watch that reads the log by itself, and so shares no change with another. */
class Holder implements ChangeHolder {
  readonly ends: string[] = [];
  readonly held: Change[] = [];
  readonly #budget: HeldBudget;

  constructor(budget: HeldBudget) {
    this.#budget = budget;
  }

  get heldBytes(): number {
    return this.held.length * changeBytes;
  }

  hold(count: number): this {
    const changes = Array.from({ length: count }, () => ({ ...change }));
    this.held.push(...changes);
    this.#budget.hold(changes);
    this.#budget.holders.add(this);
    this.#budget.enforce();
    return this;
  }

  release(): void {
    this.#budget.release(this.held.splice(0));
  }

  evict({ type }: WatchEnd): void {
    this.ends.push(type);
    this.release();
    this.#budget.holders.delete(this);
  }
}

test('sixty watches whose backlogs do not fit together finish in turns', () => {
  const budget = new HeldBudget(64 * changeBytes);
  const backlog = 24;
  const waiting = new Set(Array.from({ length: 60 }, () => new Holder(budget)));
  // All read at the same pace, and an evicted one starts again at once.
  for (let step = 0; step < 60 * backlog; step += 1) {
    for (const holder of waiting) {
      if (holder.hold(1).held.length < backlog) continue;
      holder.release();
      waiting.delete(holder);
    }
    expect(budget.bytes).toBeLessThanOrEqual(64 * changeBytes);
  }
  expect(waiting.size).toBe(0);
});

test('the watches that hold little or nothing are spared, and so are those that have got furthest', () => {
  const budget = new HeldBudget(64 * changeBytes);
  const idle = Array.from({ length: 100 }, () => new Holder(budget).hold(0));
  const holders = [1, 1, 24, 22, 17].map((count) => new Holder(budget).hold(count));
  expect([...holders, ...idle].map(({ ends }) => ends.join())).toEqual([
    '',
    '',
    '',
    '',
    'too_many',
    ...idle.map(() => ''),
  ]);
});
