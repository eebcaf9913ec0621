/** Tests the Raft checker's rules for wiped nodes, redundancy and the directory. */
import { describe, expect, it, test } from 'vitest';
import type { NodeId, ReplicaDescriptor } from '../../../src/core/ports/ids.ts';
import { simulate } from '../../tools/simulator/simulation.ts';
import { RaftScript, keyOf, partition, type Told } from './raft-script.ts';
import { expectViolation } from './expect-violation.ts';
import { basic } from '../kept-seeds.ts';

const first: readonly Told[] = [
  [1, 1],
  [2, 1, 'a'],
];
const learning: Told = [3, 1, { voters: [1, 2, 3], learners: [4] }];
const joint: Told = [4, 1, { voters: [1, 2, 4], outgoing: [1, 2, 3] }];
const swapped: Told = [5, 1, { voters: [1, 2, 4] }];

/** Replica 1 leads term 1, and replica 4 has joined as a learner. */
function grown(): RaftScript {
  const history = new RaftScript(3, 3);
  history.elect(1, 1, [1, 2]);
  history.replicate(1, [2], 1, { after: [0, 0], entries: first });
  history.replicate(1, [2], 1, { after: [2, 1], entries: [learning], commit: 2 });
  history.come(4);
  history.append(1, 4, 1, { after: [0, 0], entries: [...first, learning], commit: 3 });
  history.save(4, { term: 1, entries: [...first, learning] });
  history.success(4, 1, 1, 3);
  return history;
}

function empties(history: RaftScript, replica: number): void {
  history.crash(replica);
  history.checker.wiped(`n${replica}` as NodeId);
}

function bears(history: RaftScript, replica: number): boolean {
  return history.checker.toleratesLossOf(`n${replica}` as NodeId);
}

function listed(...replicas: readonly number[]): readonly ReplicaDescriptor[] {
  return replicas.map((replica) => keyOf(replica));
}

describe('a wiped node', () => {
  it('never starts under an old id', () => {
    const history = grown();
    empties(history, 3);
    expectViolation('dead replicas', 'n3 starts again', () => history.restart(3, {}));
  });

  it('still counts towards the entries that it helped to commit', () => {
    const history = grown();
    history.replicate(1, [2], 1, { after: learning, entries: [[4, 1, 'b']], commit: 3 });
    empties(history, 2);
    history.append(1, 4, 1, { after: [4, 1], commit: 4 });
    expect(history.checker.committed(partition)).toBe(4);
  });

  it('is tolerated one at a time, until no group names it, and only if each group keeps a majority', () => {
    const history = grown();
    expect([1, 2, 3, 4].map((replica) => bears(history, replica))).toEqual([true, true, true, true]);
    empties(history, 3);
    expect([1, 2, 3, 4].map((replica) => bears(history, replica))).toEqual([false, false, true, false]);
    history.replicate(1, [2, 4], 1, { after: learning, entries: [joint], commit: 3 });
    history.replicate(1, [2, 4], 1, { after: joint, entries: [swapped], commit: 4 });
    expect(bears(history, 1), 'the change may yet be undone').toBe(false);
    history.append(1, 2, 1, { after: swapped, commit: 5 });
    expect([1, 2, 4].map((replica) => bears(history, replica))).toEqual([true, true, true]);
  });
});

describe('a membership change', () => {
  const two: Told = [4, 1, { voters: [1, 2], outgoing: [1, 2, 3], learners: [4] }];

  it('may not reduce the number of voters', () => {
    const history = grown();
    expectViolation('redundancy', 'leaves 2 voters', () => history.write(1, { entries: [two] }));
  });

  it('may drop a voter that has lost its disk', () => {
    const history = grown();
    empties(history, 3);
    history.write(1, { entries: [two] });
  });

  it('may count a newcomer that lost its disk a moment ago', () => {
    const history = grown();
    empties(history, 4);
    history.write(1, { entries: [joint] });
  });
});

describe('the directory', () => {
  it('may lag behind the group, but not run ahead of it', () => {
    const history = grown();
    history.replicate(1, [2, 4], 1, { after: learning, entries: [joint], commit: 3 });
    history.replicate(1, [2, 4], 1, { after: joint, entries: [swapped], commit: 4 });
    history.checker.listed(partition, listed(1, 2, 3));
    const early = (): void => history.checker.listed(partition, listed(1, 2, 4));
    expectViolation('directory', 'which the group never committed', early);
    history.append(1, 2, 1, { after: swapped, commit: 5 });
    early();
    history.checker.listed(partition, listed(1, 2, 3));
  });
});

describe('a removed node', () => {
  it('hosts no replica', () => {
    const history = grown();
    const retires = (index: number): void => history.checker.retired('n3' as NodeId, index);
    expectViolation('directory', 'still hosts n3', () => retires(7));
    // An old record says nothing about later events.
    retires(7);
    history.replicate(1, [2, 4], 1, { after: learning, entries: [joint], commit: 3 });
    history.replicate(1, [2, 4], 1, { after: joint, entries: [swapped], commit: 4 });
    history.append(1, 2, 1, { after: swapped, commit: 5 });
    history.destroy(3);
    retires(8);
  });
});

test('in a simulation, wiped nodes end up with their share of replicas again', async () => {
  const swarm = {
    nodes: 3,
    replicationFactor: 3,
    partitions: 2,
    reserve: 1,
    clusterChangeEveryMs: 5000,
    memberChangeEveryMs: 0,
    emptyEveryMs: 2000,
    faults: ['kill' as const],
    seconds: 20,
  };
  const { violation, happened } = await simulate({ seed: 3, swarm: { ...basic, ...swarm, splits: false } });
  expect(violation).toBeUndefined();
  expect(happened.emptied).toBeGreaterThan(1);
});
