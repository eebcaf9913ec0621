/** How many round trips between zones a read takes, counted on virtual time. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { put } from '../../core/kv/partition.ts';
import { keyIn, lead, n, started, twoLeaders, write } from './backup-world.ts';
import { list, readKey, warmUp } from './read-world.ts';
import { Nodes } from './world.ts';

function setRoundTrips(nodes: Nodes, roundTripMs: (ends: readonly string[]) => number): void {
  Object.assign(nodes.network.options, { distanceMs: (...ends: NodeId[]) => roundTripMs(ends) / 2 });
}

/** The longest of several reads, some of which find the group quiesced. */
async function slowestMs(nodes: Nodes, read: () => Promise<string>): Promise<number> {
  const times = [];
  for (const pauseMs of [0, 0, 30, 70, 130, 5000, 0]) {
    await nodes.run(pauseMs);
    const startedAt = nodes.now();
    expect(await read()).toBe('v');
    times.push(nodes.now() - startedAt);
  }
  return Math.max(...times);
}

test.each(['n2', 'n3'])('no read waits for the distant follower %s', async (far) => {
  const near = far === 'n2' ? n(3) : n(2);
  const nodes = await twoLeaders();
  const key = keyIn(nodes, 1, 'k');
  await write(nodes, 'n1', put(key, 'v'));
  await lead(nodes, 2, n(1));
  setRoundTrips(nodes, (ends) => (ends.includes(far) ? 80 : 0));
  await nodes.run(5000);
  // The election changes every term stamp, so the first get needs a round of its own group.
  await lead(nodes, 2, near);
  for (const at of ['n1', near]) {
    expect(await slowestMs(nodes, () => readKey(nodes, at, key))).toBeLessThan(20);
    expect(await slowestMs(nodes, () => list(nodes, at, 'k'))).toBeLessThan(20);
  }
  // Another election follows, so one get asks the distant follower twice. None waits for the dead one.
  nodes.node(near).kill();
  expect(await slowestMs(nodes, () => readKey(nodes, 'n1', key))).toBeLessThan(2 * 80 + 15);
});

test.each([60, 150, 250])('with %i ms between all nodes, a read at any of them takes one round trip', async (ms) => {
  const nodes = await twoLeaders();
  const key = keyIn(nodes, 1, 'k');
  await write(nodes, 'n1', put(key, 'v'));
  await warmUp(nodes);
  setRoundTrips(nodes, () => ms);
  for (const { nodeId } of nodes.all) {
    expect(await slowestMs(nodes, () => readKey(nodes, nodeId, key))).toBeLessThan(ms + 15);
    expect(await slowestMs(nodes, () => list(nodes, nodeId, 'k'))).toBeLessThan(ms + 15);
  }
});

test('a node without a replica asks the nearest one for a stale read', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  const at = nodes.others[0]!;
  for (const near of nodes.members) {
    setRoundTrips(nodes, (ends) => (ends.includes(near) ? 0 : 80));
    const request = { type: 'stale', key: Buffer.from('k'), stalenessMsMax: Infinity } as const;
    const reading = nodes.node(at).execute(request, { route: 'forward', hops: 0, deadlineAt: nodes.now() + 5000 });
    expect((await nodes.done(started(nodes, at, reading))).outcome).toMatchObject({ origin: { nodeId: near } });
  }
});
