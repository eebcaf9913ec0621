/** Concurrent callers share requests for a position, but never one whose response could predate their call. */
import { expect, test } from 'vitest';
import { SharedPoints } from '../../../../src/server/service/watch/shared-points.ts';
import type { KvOutcome } from '../../../../src/cluster/routing/requests.ts';
import type { Term } from '../../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import { settle, VirtualClock } from '../../../cluster/virtual-clock.ts';

const [one, other] = [1 as PartitionId, 2 as PartitionId];

interface Asked {
  readonly partition: PartitionId;
  readonly deadlineAt: number;
  readonly answer: (index: number) => void;
}

function newPoints() {
  const clock = new VirtualClock();
  const asked: Asked[] = [];
  const ask = (partition: PartitionId, deadlineAt: number): Promise<KvOutcome> =>
    new Promise((resolve) => {
      const answer = (index: number): void =>
        resolve({
          type: 'point',
          origin: { partition, term: 1 as Term, nodeId: 'n1' as NodeId },
          point: { incarnation: 1, index },
        });
      asked.push({ partition, deadlineAt, answer });
    });
  return { clock, asked, points: new SharedPoints({ ask, clock, waitMs: 100 }) };
}

const indexOf = async (outcome: Promise<KvOutcome>): Promise<number | undefined> => {
  const known = await outcome;
  return known.type === 'point' ? known.point.index : undefined;
};

test('a caller that arrives during a request shares the next one, and does not get the first result', async () => {
  const { asked, points } = newPoints();
  const first = points.ask(one, 5000);
  const later = Array.from({ length: 50 }, (_, at) => points.ask(one, 5000 + at));
  await settle();
  expect(asked).toHaveLength(1);
  asked[0]?.answer(7);
  await settle();
  expect(asked).toHaveLength(2);
  // The second request is in flight, so a new caller waits for the next one.
  const last = points.ask(one, 5050);
  asked[1]?.answer(8);
  await settle();
  asked[2]?.answer(9);
  expect(await indexOf(first)).toBe(7);
  expect(await Promise.all(later.map(indexOf))).toEqual(later.map(() => 8));
  expect(await indexOf(last)).toBe(9);
  expect(asked).toHaveLength(3);
});

test('partitions have separate requests', async () => {
  const { asked, points } = newPoints();
  void points.ask(one, 5000);
  void points.ask(other, 5000);
  await settle();
  expect(asked.map(({ partition }) => partition)).toEqual([one, other]);
});

test('requests that wait for different keys are separate', async () => {
  const { asked, points } = newPoints();
  const [a, b, c] = ['a', 'b', 'c'].map((key) => Buffer.from(key)) as [Buffer, Buffer, Buffer];
  for (const keys of [undefined, { from: a, to: b }, { from: a, to: c }, { from: b, to: c }]) {
    void points.ask(one, 5000, keys);
  }
  await settle();
  expect(asked).toHaveLength(4);
});

test('a hanging request delays the next one only briefly', async () => {
  const { clock, asked, points } = newPoints();
  void points.ask(one, 5000);
  const second = points.ask(one, 5000);
  await clock.advance(99);
  expect(asked).toHaveLength(1);
  await clock.advance(1);
  expect(asked).toHaveLength(2);
  asked[1]?.answer(8);
  expect(await indexOf(second)).toBe(8);
  // The first request still has no response, but is no longer the newest.
  void points.ask(one, 5000);
  expect(asked).toHaveLength(3);
});

test('a caller with an earlier or much later deadline sends its own request', async () => {
  const { asked, points } = newPoints();
  void points.ask(one, 5000);
  void points.ask(one, 5000);
  void points.ask(one, 4999);
  void points.ask(one, 5101);
  await settle();
  expect(asked.map(({ deadlineAt }) => deadlineAt)).toEqual([5000, 4999, 5101]);
});

test('a failed request is no longer in flight', async () => {
  const clock = new VirtualClock();
  let asked = 0;
  const ask = (): Promise<KvOutcome> => {
    asked += 1;
    return Promise.reject(new Error('gone'));
  };
  const points = new SharedPoints({ ask, clock, waitMs: 100 });
  const [first, second] = [points.ask(one, 5000), points.ask(one, 5000)];
  await expect(first).rejects.toThrow('gone');
  await expect(second).rejects.toThrow('gone');
  expect(asked).toBe(2);
  expect(clock.pendingTimers()).toBe(0);
});
