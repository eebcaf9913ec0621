/** The waits of a parent's leader: each ends with the leadership, and the one for the child's voters follows their progress. */
import { describe, expect, test, vi } from 'vitest';
import { silentLogger } from '../../../src/base/logger.ts';
import { sleep } from '../../../src/base/clock.ts';
import type { GroupView, MemberProgress } from '../../../src/cluster/admin/group-members.ts';
import type { Unanswered } from '../../../src/cluster/routing/leader-calls.ts';
import { SplitLeaderships, type SplitLeadership, type LeadershipPorts } from '../../../src/cluster/split/leadership.ts';
import { OldRows } from '../../../src/cluster/split/old-rows.ts';
import { Parent, type ParentPorts } from '../../../src/cluster/split/parent.ts';
import { awaitVoters } from '../../../src/cluster/split/prune.ts';
import { firstRow, readRows } from '../../../src/cluster/split/rows.ts';
import { revisionOf } from '../../../src/core/kv/revision.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { LogIndex } from '../../../src/core/raft/types.ts';
import { valueRow, whole } from '../../core/kv/split-partition.ts';
import { receiving } from '../controller/controller-world.ts';
import { viewOf } from '../controller/move-world.ts';
import { VirtualClock } from '../virtual-clock.ts';

const child = 2 as PartitionId;
const voters = { 1: 'n1', 2: 'n2', 3: 'n3' };
const load = { step: 'load', attempt: 1, loads: 1, rows: [] } as const;

/** The leader of partition 1. Its storage, its log and its child each respond after 10 ms. */
class Leader {
  readonly clock = new VirtualClock();
  replica = {
    leads: true,
    term: 1,
    range: () => ({ children: this.children, revisionBase: 0 }),
    machineState: () => ({ appliedIndex: 1, logTime: 1, keys: 1, remembered: 0 }),
    logClock: { now: () => 1 },
    configuration: () => ({ configuration: { generation: 1 } }),
    committedConfiguration: () => ({ generation: 1 }),
  };
  children: { partition: number }[] = [];
  childView = (): GroupView | Unanswered => viewOf({ voters });
  isDiskShort = false;
  /** The revision of the only value. */
  storedRevision = 7;
  readonly requests: unknown[] = [];
  /** How the work has ended: `done`, or `deposed` if its leadership ended first. */
  ending: string | undefined;
  readonly #leaderships = new SplitLeaderships({
    replicas: {
      replica: () => this.replica,
      execute: (_: PartitionId, request: unknown) => {
        this.requests.push(request);
        return this.#later({ type: 'done', result: { type: 'split', accepted: true, revision: 9 } });
      },
    },
    storage: {
      values: () => this.#later({ values: [valueRow('k', 'v', this.storedRevision)] }),
      rememberedResults: () => this.#later([{ at: 1, name: Buffer.from('request') }]),
      state: () => ({ remembered: () => ({ at: 1, digest: Buffer.alloc(16), result: { type: 'not_found' } }) }),
    },
    onFailure: (error: unknown) => expect.unreachable(String(error)),
  } as unknown as LeadershipPorts);

  start(work: (parent: Parent) => Promise<unknown>): void {
    const run = (leadership: SplitLeadership) => work(new Parent(leadership, this.#ports())).then(() => 'done');
    void this.#leaderships.run(1 as PartitionId, run).then((ending = 'deposed') => (this.ending = ending));
  }

  stop(): void {
    this.#leaderships.stop();
  }

  #later<Result>(result: Result): Promise<Result> {
    return sleep(this.clock, 10).then(() => result);
  }

  #ports(): ParentPorts {
    return {
      clock: this.clock,
      logger: silentLogger,
      limits: { stepTimeoutMs: 1000, entryBytesMax: 1000, pageBytes: 1000, pagesPerRead: 1 },
      farthestMs: () => 0,
      rate: { take: () => ({ granted: Promise.resolve() }) },
      levels: { active: () => 6 },
      map: { created: () => whole, partition: () => ({ replicas: [{ nodeId: 'n1' }] }) },
      space: { measure: () => this.#later(0), shortNode: () => (this.isDiskShort ? 'n1' : undefined) },
      members: { view: () => this.#later(this.childView()) },
      children: { step: () => this.#later({ type: 'applied', accepted: true }) },
    } as unknown as ParentPorts;
  }
}

describe('work ends at its next wait', () => {
  test.each<[string, (leader: Leader) => unknown]>([
    ['steps down', ({ replica }) => (replica.leads = false)],
    ['leads a later term', ({ replica }) => (replica.term = 3)],
    ['is replaced by another', (leader) => (leader.replica = { ...leader.replica })],
    ['is on a node that stops', (leader) => leader.stop()],
  ])('if the replica %s', async (_, change) => {
    const leader = new Leader();
    leader.start((parent) => parent.wait(10));
    change(leader);
    await leader.clock.advance(10);
    expect(leader.ending).toBe('deposed');
  });

  const size = { limit: 10, bytesMax: 1000 };

  test.each<[string, (parent: Parent) => Promise<unknown>]>([
    ['a read of values', ({ leadership }) => readRows(leadership, firstRow, size)],
    ['a read of an index', ({ leadership }) => readRows(leadership, { ...firstRow, table: 1 }, size)],
    ['a step in its own log', (parent) => parent.begin()],
    ['a step of the child', (parent) => parent.send(child, load)],
    ['a round of loads', (parent) => parent.sendAll(child, [load])],
    ['a measurement of the disks', (parent) => parent.measureSpace(child)],
    ['a view of the child', (parent) => awaitVoters(parent, child, 1)],
  ])('which may be for %s', async (_, work) => {
    const leader = new Leader();
    leader.start(work);
    leader.replica.term = 3;
    await leader.clock.advance(10);
    expect(leader.ending).toBe('deposed');
  });
});

test('a step names the term of its work, so that it is not appended in a later one', async () => {
  const leader = new Leader();
  leader.start((parent) => parent.begin());
  await leader.clock.advance(10);
  expect(leader.requests).toMatchObject([{ type: 'write', term: 1 }]);
});

test('a read of old rows returns nothing to a copy that is no longer wanted', async () => {
  const leader = new Leader();
  let isUnwanted = false;
  const copy = vi.fn();
  leader.start((parent) =>
    parent.unless(
      () => isUnwanted,
      () => new OldRows(parent).read().then(copy),
    ),
  );
  isUnwanted = true;
  await leader.clock.advance(10);
  expect(leader.ending).toBe('done');
  expect(copy).not.toHaveBeenCalled();
});

describe('a scan of old rows includes', () => {
  async function scanned(leader: Leader): Promise<readonly string[]> {
    const tables: string[] = [];
    leader.start(async (parent) => {
      const scan = new OldRows(parent);
      for (let page = 0; page < 2; page += 1) tables.push(...(await scan.read()).map(({ table }) => table));
    });
    await leader.clock.advance(20);
    return tables;
  }

  test('a value of the last entry, in a partition that was itself a child and has been recovered', async () => {
    const leader = new Leader();
    leader.replica.range = () => ({ children: [], revisionBase: 100 });
    leader.replica.configuration = () => ({ configuration: { generation: 3 } });
    leader.storedRevision = revisionOf(3, 101);
    expect(await scanned(leader)).toContain('value');
  });

  test('an idempotency record of the millisecond in which it began', async () => {
    expect(await scanned(new Leader())).toContain('idempotency');
  });
});

describe('the wait for the voters of a child that has its rows at index 1000', () => {
  const behind = { matchIndex: 999 as LogIndex };

  async function endingAfter(ms: number, leader: Leader): Promise<string | undefined> {
    leader.start((parent) => awaitVoters(parent, child, 1000));
    await leader.clock.advance(ms);
    return leader.ending;
  }

  function viewing(childView: (nowMs: number) => GroupView | Unanswered): Leader {
    const leader = new Leader();
    leader.childView = () => childView(leader.clock.monotonicMs());
    return leader;
  }

  test.each<[string, (nowMs: number) => Partial<MemberProgress>]>([
    ['a snapshot', (nowMs) => receiving(nowMs)],
    ['entries', (nowMs) => ({ matchIndex: Math.floor(nowMs / 1000) as LogIndex })],
  ])('lasts for as long as one receives %s', async (_, progressAt) => {
    const leader = viewing((nowMs) => viewOf({ voters, progress: { 3: progressAt(nowMs) } }));
    expect(await endingAfter(90_000, leader)).toBeUndefined();
  });

  test('lasts for as long as one advances, although another is stuck', async () => {
    const leader = viewing((nowMs) => viewOf({ voters, progress: { 2: behind, 3: receiving(nowMs) } }));
    expect(await endingAfter(90_000, leader)).toBeUndefined();
  });

  test('lasts for as long as the child has no leader', async () => {
    expect(
      await endingAfter(
        90_000,
        viewing(() => ({ type: 'unanswered', asked: false })),
      ),
    ).toBeUndefined();
  });

  test('includes an outgoing voter, but no learner', async () => {
    const outgoing = viewing(() => viewOf({ voters, outgoing: { 4: 'n4' }, progress: { 4: behind } }));
    const learner = viewing(() => viewOf({ voters, learners: { 4: 'n4' }, progress: { 4: behind } }));
    expect([await endingAfter(1000, outgoing), await endingAfter(1000, learner)]).toEqual([undefined, 'done']);
  });

  test.each([
    { isDiskShort: false, waitMs: 60_000 },
    { isDiskShort: true, waitMs: 2000 },
  ])('ends for one that comes no further: %o', async ({ isDiskShort, waitMs }) => {
    const leader = viewing(() => viewOf({ voters, progress: { 3: behind } }));
    leader.isDiskShort = isDiskShort;
    expect(await endingAfter(waitMs - 500, leader)).toBeUndefined();
    await leader.clock.advance(1000);
    expect(leader.ending).toBe('done');
  });
});
