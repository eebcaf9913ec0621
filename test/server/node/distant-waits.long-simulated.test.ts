/** Waits that grow with the distance between nodes, with default settings and in virtual time. */
import { describe, expect, test, vi } from 'vitest';
import { OldRows } from '../../../src/cluster/split/old-rows.ts';
import { readBackupAt } from '../../tools/simulator/workload/backups.ts';
import { sleep } from '../../tools/simulator/workload/client.ts';
import { AuthWorld } from '../../cluster/auth/world.ts';
import { increment, put } from '../../core/kv/partition.ts';
import { keyIn, twoLeaders, untilAsked } from './backup-world.ts';
import { scan, startCommit } from './range-world.ts';
import { context, numbered, SplitWorld } from './split-world.ts';
import { Client } from './transaction-world.ts';
import { Nodes, type NodesOptions } from './world.ts';

const apart = (roundTripMs: number): NodesOptions => ({ distanceMs: () => roundTripMs / 2 });

/** Starts a call at every interval, without waiting for earlier ones. */
function every(nodes: Nodes, intervalMs: number, call: (round: number) => Promise<unknown>): void {
  const { scheduler, violated } = nodes.world;
  const repeat = async (): Promise<void> => {
    for (let round = 0; ; round += 1) {
      await sleep(scheduler, intervalMs);
      call(round).catch(violated);
    }
  };
  repeat().catch(violated);
}

describe('a backup under writes', () => {
  async function start(options: NodesOptions, at: string) {
    const nodes = await twoLeaders(options);
    const client = new Client(nodes, at);
    every(nodes, 40, (round) => client.write(put(keyIn(nodes, 1 + (round % 2), 'k'), 'v')));
    await nodes.run(1000);
    const backUp = (given: { pauseMs?: number } = {}) =>
      client.start(readBackupAt(client.node, client.node.services()!.backups, { timeoutMs: 5000, ...given }));
    return { nodes, client, backUp };
  }

  test.for<[string, NodesOptions, string]>([
    ['150 ms between all nodes', apart(150), 'n1'],
    ['300 ms between all nodes', apart(300), 'n1'],
    ['a coordinator far from the leaders', { distanceMs: (...ends) => (/n3/.test(ends.join()) ? 150 : 0) }, 'n3'],
    ['a coordinator in the middle', { nodes: 5, distanceMs: (...ends) => (/n5/.test(ends.join()) ? 75 : 150) }, 'n5'],
  ])('succeeds with %s, and obeys an explicit pause', async ([, options, at]) => {
    const { client, backUp } = await start(options, at);
    expect(await client.done(backUp())).toHaveLength(2);
    expect(await client.done(backUp({ pauseMs: 200 }))).toMatch(/^backup_failed: .* max_pause/);
  });

  test('has time for another attempt after meeting a short pause of something else', async () => {
    const { nodes, client, backUp } = await start(apart(300), 'n3');
    const resume = nodes.replica('n1').writeHold.begin(() => undefined);
    const backup = backUp();
    await untilAsked(nodes, 'backup.release');
    resume!();
    expect(await client.done(backup)).toHaveLength(2);
  });

  test.for([
    [2, 200],
    [150, 950],
  ] as const)('whose coordinator dies %i ms away pauses them for %i ms', async ([roundTripMs, pauseMs]) => {
    const nodes = await twoLeaders(apart(roundTripMs));
    const coordinator = new Client(nodes, 'n3');
    const holds = vi.spyOn(nodes.replica('n1').writeHold, 'begin');
    void coordinator.start(readBackupAt(coordinator.node, coordinator.node.services()!.backups, { timeoutMs: 5000 }));
    await nodes.until(() => holds.mock.calls.length > 0);
    coordinator.node.kill();
    await nodes.run(1);
    const { tookMs } = await nodes.done(new Client(nodes).write(put(keyIn(nodes, 1, 'k'), 'v')));
    expect(tookMs).toBeCloseTo(pauseMs + roundTripMs, -1);
  });
});

test.for([150, 300])('a split at %i ms hands over at its first try beside transactions and leases', async (ms) => {
  const world = await SplitWorld.start({ partitions: 3, ...apart(ms) });
  const { nodes, client } = world;
  const { leases } = client.kv;
  every(nodes, 100, (round) => client.txn({ then: client.keys(`t${round}/`).map((key) => increment(key)) }));
  every(nodes, 200, async (round) => {
    const [near, other] = client.keys(`l${round}/`);
    const lease = await client.start(leases.grant({ ttlMs: 60_000, near: Buffer.from(near) }, context));
    if (lease.type !== 'lease') return;
    await client.write(put(other, 'v', { lease: lease.id }));
    await client.start(leases.revoke(lease.id, context));
  });
  await nodes.run(10 * ms);
  const tries = vi.spyOn(nodes.replica(client.node.nodeId).split, 'defer');
  await world.begin();
  expect(await nodes.untilEvent(() => nodes.world.splits!.count > 0, 60_000)).toBe(true);
  expect(tries).toHaveBeenCalledOnce();
});

test('a split at 300 ms copies at the move rate', async () => {
  // The defaults, scaled down by a thousand.
  const settings = { placement: { moveBytesPerSecondMax: 16_000 }, snapshots: { chunkBytes: 250 } };
  const world = await SplitWorld.start({ settings, ...apart(300) });
  for (const prefix of ['a/', 'b/']) await world.batch(numbered(prefix, 500).map((key) => put(key, 'v'.repeat(100))));
  const reads = vi.spyOn(OldRows.prototype, 'read');
  await world.begin();
  await world.nodes.until(() => reads.mock.calls.length > 0);
  await world.nodes.run(5000);
  const [scan] = reads.mock.contexts as OldRows[];
  reads.mockRestore();
  const bytes = 1000 * (48 + 105);
  expect((scan!.progress * bytes) / 5).toBeGreaterThan(0.9 * 16_000);
  await world.untilDone();
});

test.for([150, 300])('a crashed leader at %i ms is replaced within four round trips', async (ms) => {
  const nodes = await Nodes.start(apart(ms));
  await nodes.run(2000);
  nodes.node(nodes.leaders()[0]!).kill();
  expect(await nodes.until(() => nodes.leaders().length > 0)).toBeLessThan(4 * ms);
});

describe('at 300 ms', () => {
  async function start(partitions: number) {
    const nodes = await Nodes.start({ partitions, ...apart(300) });
    await nodes.run(3000);
    return { nodes, client: new Client(nodes) };
  }

  test('a change of tokens holds on every node once it is acknowledged', async () => {
    const world = await AuthWorld.start({ required: true, policyRefreshMs: 20_000 }, apart(300));
    const token = await world.createToken('admin');
    const decisions = () => world.followers.map((at) => world.decision(at, token));
    expect(decisions()).toEqual(['allowed', 'allowed']);
    await world.revoke(token);
    expect(decisions()).not.toContain('allowed');
  });

  test('a transaction keeps its locks while it prepares its partitions in turn', async () => {
    const { client } = await start(12);
    const then = numbered('w', 6).map((key) => increment(key));
    const outcomes = await client.done(Promise.all([client.txn({ then }), client.txn({ then })]));
    expect(outcomes.map(({ type }) => type)).toEqual(['done', 'done']);
  });

  test('one of several simultaneous inserts into a range commits', async () => {
    const { nodes, client } = await start(3);
    const { mark } = await scan(client, 'k');
    const inserts = numbered('k', 6).map((key, at) =>
      startCommit(new Client(nodes, `n${1 + (at % 3)}`), [mark], { then: [put(key, 'v')] }),
    );
    expect((await client.done(Promise.all(inserts))).filter((outcome) => outcome !== false)).toEqual([true]);
  });

  test('later transactions do not starve a scan of their keys', async () => {
    const { nodes, client } = await start(3);
    client.takesThreeRounds = true;
    every(nodes, 200, (round) => client.txn({ then: client.keys(`t${round}/`).map((key) => increment(key)) }));
    await nodes.run(3000);
    expect((await scan(client, 't')).keys).toEqual(expect.arrayContaining(client.keys('t9/')));
  });
});
