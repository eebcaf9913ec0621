/** The sweeper reads each key once, but returns for any that comes to lie in the range that it has swept. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Sweeper } from '../../../../src/cluster/replica/expiry/sweeper.ts';
import type { ReplicaOutcome } from '../../../../src/cluster/replica/outcomes.ts';
import { defaults } from '../../../../src/config/config.ts';
import { decodeCommand } from '../../../../src/core/kv/command.ts';
import type { SweepCommand } from '../../../../src/core/kv/commands/sweep.ts';
import { emptyMachineState } from '../../../../src/core/kv/machine.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { Partition } from '../../../core/kv/partition.ts';

const logTime = 1000;
const version = { revision: 1, generation: 1 };

/** A leader whose key `m` has expired at 500. Every key's name sorts like its expiry time. */
class Leader {
  readonly expiries = new Map([['m', 500]]);
  #proposal: { readonly keys: string[]; readonly answer: (outcome: ReplicaOutcome) => void } | undefined;
  readonly sweeper = new Sweeper({
    partition: 1 as PartitionId,
    state: { transactions: () => new Partition().transactions },
    storage: {
      expiringKeys: async (_, { after }) =>
        [...this.expiries]
          .map(([name, expiresAt]) => ({ key: Buffer.from(name), expiresAt, ...version }))
          .filter(({ key, expiresAt }) => after === undefined || (expiresAt - after.at || key.compare(after.name)) > 0),
      rememberedResults: async () => [],
    },
    clock: { monotonicMs: () => 0 },
    limits: { ...defaults.state, commandBytesMax: 1000 },
    propose: (body, answer) => {
      const { expire } = decodeCommand(body).command as SweepCommand;
      this.#proposal = { keys: expire.map(({ key }) => String(key)), answer };
    },
    hasLeases: () => false,
    onFailure: (error) => expect.unreachable(String(error)),
  });

  /** A transaction that finishes late stores a key with an expiry time in the past. */
  add(name: string, expiresAt: number): void {
    this.expiries.set(name, expiresAt);
    const record = { value: Buffer.alloc(0), contentType: '', expiresAt, ...version };
    this.sweeper.applied([{ type: 'put', key: Buffer.from(name), record, expiresBefore: 0 }]);
  }

  async begin(): Promise<void> {
    const state = { ...emptyMachineState, logTime, expiring: this.expiries.size };
    this.#proposal = undefined;
    if (this.sweeper.isDue(state, logTime)) this.sweeper.sweep(state, logTime);
    await setImmediate();
  }

  /** Applies the proposal, which removes nothing if its keys are locked. */
  finish({ areLocked = false } = {}): void {
    const removed = areLocked ? [] : (this.#proposal?.keys ?? []);
    for (const name of removed) this.expiries.delete(name);
    const result = { type: 'swept', expired: removed.length, forgotten: 0 };
    this.#proposal?.answer({ type: 'done', result } as ReplicaOutcome);
  }
}

test('long keys are spread over several sweeps, each of which fits into a log entry', async () => {
  const leader = new Leader();
  for (const [at, letter] of ['n', 'o'].entries()) leader.add(letter.repeat(600), 600 + at);
  for (const left of [2, 1, 0]) {
    await leader.begin();
    leader.finish();
    expect(leader.expiries.size).toBe(left);
  }
});

test.each<[string, (leader: Leader) => void]>([
  ['was added during a sweep', (leader) => [leader.add('a', 400), leader.finish()]],
  ['was added after a sweep', (leader) => [leader.finish(), leader.add('a', 400)]],
  ['came with a snapshot', (leader) => [leader.finish(), leader.expiries.set('a', 400), leader.sweeper.installed()]],
  ['was locked during its sweep', (leader) => leader.finish({ areLocked: true })],
])('a key in the swept range is removed if it %s', async (_, happen) => {
  const leader = new Leader();
  await leader.begin();
  happen(leader);
  expect(leader.expiries.size).toBe(1);
  await leader.begin();
  leader.finish();
  expect(leader.expiries.size).toBe(0);
});
