/**
 * Restores at whole nodes, on virtual time. `test/process/recovery/restore.long.test.ts` covers files, HTTP and the
 * command.
 */
import { describe, expect, test } from 'vitest';
import { generationMax } from '../../../src/api/limits.ts';
import { revisionOf } from '../../../src/core/kv/revision.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { anonymous } from '../../../src/server/service/access.ts';
import { isRefusal } from '../../../src/server/service/refusal.ts';
import { expectNoLostFields } from '../../network/rpc/lost-fields.ts';
import { Listener } from './listener.ts';
import { corruptEnd, keysOf, sourceGeneration, Target, wordOf } from './restore-world.ts';
import { p1 } from './world.ts';

const allClosed = ['restoring', 'restoring', 'restoring'];
const restored = `generation ${sourceGeneration + 1}`;

async function statusOf(target: Target, at: string): Promise<{ incarnation: number; restoring: boolean }[]> {
  const partitions = await target.finish(target.services(at).admin.partitionStatus(anonymous));
  if (isRefusal(partitions)) throw new Error(partitions.detail);
  return partitions.map(({ incarnation, restoring }) => ({ incarnation, restoring: restoring === true }));
}

describe('the generation', () => {
  expectNoLostFields();

  test("rises above the backup's in every partition and in the map, and survives a restart", async () => {
    const target = await Target.start();
    expect(await target.restore('n1', 'a')).toBe(restored);
    for (const name of ['n1', 'n2', 'n3']) await target.nodes.restart(name);
    expect(await target.served('n2')).toEqual(keysOf('a'));
    expect(await statusOf(target, 'n3')).toEqual(Array(3).fill({ incarnation: 4, restoring: false }));
    for (const key of keysOf('a')) {
      expect(await target.get('n3', key)).toMatchObject({ record: { generation: 4 } });
      const put = await target.finish(target.startPut('n3', key));
      const revision = put.type === 'done' && put.result.type === 'put' ? put.result.revision : 0;
      expect(revision).toBeGreaterThan(revisionOf(4, 0));
    }
  });

  test('can be chosen, up to the last one, but not at or below that of the backup', async () => {
    const target = await Target.start();
    expect(await target.restore('n1', 'a', { generation: sourceGeneration })).toBe('invalid_request');
    expect(await target.restore('n1', 'a', { generation: generationMax + 1 })).toBe('change_refused');
    expect(await target.served('n1')).toEqual([]);
    expect(await target.restore('n1', 'a', { generation: generationMax })).toBe('generation 512');
    expect(await target.get('n2', 'a1')).toMatchObject({ record: { generation: 512 } });
    expect(Number.isSafeInteger(revisionOf(generationMax, 2 ** 44 - 1))).toBe(true);
  });

  test('is kept by a repeated restore, and rises once clients were served in it', async () => {
    const target = await Target.start();
    await target.restore('n1', 'a', corruptEnd);
    await target.restore('n1', 'a', corruptEnd);
    expect(await target.abort('n2')).toBe(true);
    expect(await target.restore('n1', 'a')).toBe('generation 5');
  });
});

describe('a file that fails verification', () => {
  test('is served to no client, and a later restore leaves nothing of it', async () => {
    const target = await Target.start();
    const [early, late] = [new Listener(target.nodes), new Listener(target.nodes)];
    await early.watch('n2');
    expect(await target.restore('n1', 'a', corruptEnd)).toBe('invalid_backup');
    await target.nodes.run(2000);
    expect(target.nodes.replica('n2').machineState().keys).toBeGreaterThan(0);
    await target.nodes.restart('n2');

    expect(await target.served('n2')).toEqual(allClosed);
    for (const key of keysOf('a')) {
      expect((await target.get('n2', key)).type).toBe('restoring');
      expect((await target.get('n2', key, 'stale')).type).toBe('restoring');
      expect((await target.finish(target.startPut('n2', key))).type).toBe('restoring');
    }
    expect(await late.watch('n3')).toBe('failed');
    expect({ told: early.told, ended: early.ended }).toEqual({ told: [], ended: 'too_old' });
    expect(await statusOf(target, 'n3')).toEqual(Array(3).fill({ incarnation: 4, restoring: true }));

    expect(await target.restore('n3', 'b')).toBe(restored);
    expect(await target.served('n2')).toEqual(keysOf('b'));
    expect(await early.watch('n1')).toBe('too_old');
    expect(await late.watch('n3')).toBe('watching');
    await target.finish(target.startPut('n1', 'new'));
    await target.nodes.until(() => late.told.length > 0);
    expect(late.told).toEqual(['put new']);
  });

  test('stays hidden on a replica that receives it in a snapshot, and replicas can still be moved', async () => {
    const settings = { raft: { logKeepEntries: 1, logKeepBytes: 1024, compactEntriesMin: 1 } };
    const target = await Target.start({ nodes: 4, replicationFactor: 3, partitions: 1, settings });
    const { nodes } = target;
    const [[leaving, staying], [joining]] = [nodes.members, nodes.others] as [[NodeId, NodeId], [NodeId]];
    await target.restore(staying, 'a', corruptEnd);
    expect((await target.get(joining, 'a1', 'stale')).type).toBe('restoring');
    await nodes.run(2000);
    const call = { dryRun: false, deadlineAt: nodes.now() + 5000 };
    await target.finish(
      target.services(staying).admin.changeCluster(anonymous, { type: 'remove_node', nodeId: leaving }, call),
    );
    const votes = (): boolean => nodes.node(joining).replica(p1)?.status().role === 'follower';
    await nodes.until(() => votes() && nodes.node(leaving).replica(p1) === undefined, 60_000);
    expect(nodes.asked.some((call) => call.includes(`>${joining} snapshot`))).toBe(true);

    await nodes.lead(joining);
    expect(await target.served(joining)).toEqual(['restoring']);
    expect(await target.restore(joining, 'b')).toBe(restored);
    expect(await target.served(staying)).toEqual(keysOf('b'));
  });
});

describe('a cluster that holds data', () => {
  test('is refused, and neither closed nor given a new generation', async () => {
    const target = await Target.start();
    await target.finish(target.startPut('n1', 'mine'));
    expect(await target.restore('n1', 'a')).toBe('change_refused');
    expect(await target.abort('n1')).toBe(false);
    expect(await target.served('n2')).toEqual(['mine']);
    for (const { id } of target.nodes.world.map.partitions) {
      expect(target.nodes.node('n1').replica(id)?.restoreRecord().attempt).toBe(0);
    }
  });

  test('because a write raced with the start either keeps that write, or has refused it', async () => {
    const seen = new Set<string>();
    for (const key of ['x', 'y', 'z']) {
      for (const entries of [0, 2, 3, 4, 6]) {
        const target = await Target.start();
        const restoring = target.startRestore('n1', 'a');
        await target.applyEntries('n1', entries);
        const put = await target.finish(target.startPut('n2', key));
        const outcome = wordOf(await target.finish(restoring));
        const expected = put.type === 'done' ? ['change_refused', [key], 1] : [restored, keysOf('a'), 4];
        expect([outcome, await target.served('n3'), (await statusOf(target, 'n3'))[0]?.incarnation]).toEqual(expected);
        seen.add(`${put.type}, ${target.nodes.replica('n1').restoreRecord().attempt > 0 ? 'closed' : 'never closed'}`);
      }
    }
    expect([...seen]).toEqual(expect.arrayContaining(['done, closed', 'restoring, closed']));
  });
});

describe('an older restore whose file arrives late', () => {
  /** Starts a restore that stalls at `point`. The returned function lets it run to its end. */
  async function stalled(
    target: Target,
    { at, file, point }: { at: string; file: string; point: 'beforeHeader' | 'beforeEnd' },
  ): Promise<() => Promise<string>> {
    let resume: ((value: undefined) => void) | undefined;
    const running = target.startRestore(at, file, { [point]: () => new Promise((resolve) => (resume = resolve)) });
    await target.nodes.until(() => resume !== undefined);
    return async () => {
      resume?.(undefined);
      target.nodes.world.scheduler.maySettlePromises();
      return wordOf(await target.finish(running));
    };
  }

  test.each(['n1', 'n2'])('does not take over from a newer one at %s', async (at) => {
    const target = await Target.start();
    const finishOlder = await stalled(target, { at: 'n1', file: 'a', point: 'beforeHeader' });
    const finishNewer = await stalled(target, { at, file: 'b', point: 'beforeEnd' });
    expect([await finishOlder(), await finishNewer()]).toEqual(['change_refused', restored]);
    expect(await target.served('n3')).toEqual(keysOf('b'));
  });

  test('does not begin after an abort', async () => {
    const target = await Target.start();
    const finishOlder = await stalled(target, { at: 'n1', file: 'a', point: 'beforeHeader' });
    expect(await target.abort('n2')).toBe(false);
    expect(await finishOlder()).toBe('change_refused');
    expect(await target.served('n3')).toEqual([]);
  });

  test.each([
    ['a', restored],
    ['b', 'change_refused'],
  ])('and commits file a ends a waiting restore of file %s with %s', async (file, outcome) => {
    const target = await Target.start();
    const finishOlder = await stalled(target, { at: 'n1', file: 'a', point: 'beforeHeader' });
    const finishNewer = await stalled(target, { at: 'n2', file, point: 'beforeHeader' });
    expect([await finishOlder(), await finishNewer()]).toEqual([restored, outcome]);
    expect(await target.served('n3')).toEqual(keysOf('a'));
  });
});

test('the newer of two restores that wait at one node for an election wins', async () => {
  for (const gapMs of [5, 15, 30, 45, 70, 110]) {
    const target = await Target.start();
    await target.nodes.lead('n3');
    target.nodes.node('n3').kill();
    void target.startRestore('n1', 'a', corruptEnd);
    await target.nodes.run(gapMs);
    expect(await target.restore('n1', 'b')).toBe(restored);
    expect(await target.served('n2')).toEqual(keysOf('b'));
  }
});

describe('a restore', () => {
  async function leadAll({ nodes }: Target, leader: NodeId): Promise<void> {
    const admin = nodes.node(leader).admin()!;
    for (const { id } of nodes.world.map.partitions) {
      await nodes.done(admin.transferLeadership(id, leader, admin.nowMs() + 5000));
    }
  }

  /** Runs the scenario once for every entry of a restore that first has to clear an earlier one. */
  async function atEveryEntry(
    scenario: (target: Target, running: ReturnType<Target['startRestore']>, entries: number) => Promise<void>,
    leader?: NodeId,
  ): Promise<void> {
    for (let entries = 1; ; entries += 1) {
      const target = await Target.start({ partitions: 2 });
      if (leader !== undefined) await leadAll(target, leader);
      await target.restore('n1', 'c', corruptEnd);
      await target.nodes.run(200);
      const running = target.startRestore('n1', 'a');
      if (!(await target.applyEntries('n1', entries))) return expect(entries).toBeGreaterThan(10);
      await scenario(target, running, entries);
    }
  }

  test('goes on when a leader is killed at any step', async () => {
    await atEveryEntry(async (target, running) => {
      const { nodes } = target;
      const leads = (name: string): boolean =>
        nodes.world.map.partitions.some(({ id }) => nodes.node(name).replica(id)?.leads === true);
      nodes.node(leads('n2') ? 'n2' : 'n3').kill();
      expect(wordOf(await target.finish(running))).toBe(restored);
      expect(await target.served('n1')).toEqual(keysOf('a'));
    });
  });

  test('can be run again when its node is killed at any step', async () => {
    const seen = new Set<string>();
    const killAndRepeat = async (target: Target): Promise<void> => {
      target.nodes.node('n1').kill();
      const before = await target.served('n2');
      expect(before.filter((key) => key !== 'restoring' && !key.startsWith('a'))).toEqual([]);
      const closed = before.filter((key) => key === 'restoring').length;
      seen.add(`${closed} closed`);
      expect(await target.restore('n2', 'a')).toBe(closed === 0 ? 'change_refused' : restored);
      expect(await target.served('n3')).toEqual(keysOf('a'));
    };
    await atEveryEntry(killAndRepeat);
    // Only a leader applies each entry before the next step, so only it is sure to die between the two openings.
    await atEveryEntry(killAndRepeat, 'n1' as NodeId);
    expect([...seen].toSorted()).toEqual(['0 closed', '1 closed', '2 closed']);
  });

  test('never mixes with another file whose restore starts at any step', async () => {
    const winners = new Set<string>();
    await atEveryEntry(async (target, running) => {
      const second = await target.restore('n2', 'b');
      const first = wordOf(await target.finish(running));
      expect([first, second].toSorted()).toEqual(['change_refused', restored]);
      const winner = first === restored ? 'a' : 'b';
      expect(await target.served('n3')).toEqual(keysOf(winner));
      winners.add(winner);
    });
    expect(winners.size).toBe(2);
  });

  test('is aborted entirely or not at all, at any step', async () => {
    const outcomes = new Set<boolean | string>();
    await atEveryEntry(async (target) => {
      target.nodes.node('n1').kill();
      const aborted = await target.abort('n2');
      expect(await target.served('n3')).toEqual(aborted === true ? [] : keysOf('a'));
      outcomes.add(aborted);
    });
    expect(outcomes).toEqual(new Set([true, 'change_refused', false]));
  });

  test('fails while a partition has no quorum, and says how to go on', async () => {
    const target = await Target.start();
    const beforeEnd = (): Promise<undefined> => {
      for (const name of ['n2', 'n3']) target.nodes.world.scheduler.after(0, () => target.nodes.node(name).kill());
      return Promise.resolve(undefined);
    };
    expect(await target.finish(target.startRestore('n1', 'a', { beforeEnd }))).toMatchObject({
      code: 'restore_failed',
      detail: expect.stringMatching(/^Partition \d cannot continue: .* Run the restore again, or abort it/) as string,
    });
  });
});
