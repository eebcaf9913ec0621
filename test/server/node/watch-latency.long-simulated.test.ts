/** How soon watchers and lock waiters learn of a commit, and what that costs, on virtual time. */
import { expect, test } from 'vitest';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { put } from '../../core/kv/partition.ts';
import { started, write } from './backup-world.ts';
import { Listener, listen } from './listener.ts';
import { start } from './lock-world.ts';
import { Nodes } from './world.ts';

/** A few messages and disk writes. The next heartbeat would take up to 300 ms. */
const promptMs = 5;

/** The longest delay between the response to a write and its event, over several heartbeat intervals. */
async function longestDelayMs(nodes: Nodes, listener: Listener): Promise<number> {
  let longestMs = 0;
  for (let round = 0; round < 20; round += 1) {
    const expected = listener.told.length + 1;
    await write(nodes, nodes.leaders()[0] as string, put('k', `${round}`));
    longestMs = Math.max(longestMs, await nodes.until(() => listener.told.length === expected));
    await nodes.run(17);
  }
  return longestMs;
}

/** Whether the replica on `at` applies each of several writes promptly, which takes commit notices. */
async function getsNotices(nodes: Nodes, at: string): Promise<boolean> {
  let isPrompt = true;
  for (let round = 0; round < 5; round += 1) {
    await write(nodes, 'n1', put('k', `${round}`));
    await nodes.run(promptMs);
    isPrompt &&= nodes.replica(at).status().appliedIndex === nodes.replica('n1').status().appliedIndex;
  }
  return isPrompt;
}

test.each([
  { nodes: 3, replicationFactor: 3 },
  { nodes: 5, replicationFactor: 5 },
  { nodes: 4, replicationFactor: 3 },
])('a watcher on any of $nodes nodes gets events at once, with $replicationFactor voters', async (options) => {
  const nodes = await Nodes.start(options);
  for (const { nodeId } of nodes.all) {
    const listener = new Listener(nodes);
    await listener.watch(nodeId);
    expect(await longestDelayMs(nodes, listener), nodeId).toBeLessThan(promptMs);
    listener.close();
  }
});

test('a new leader sends notices at once, and they outlast the first lease', async () => {
  const nodes = await Nodes.start();
  await nodes.lead('n1');
  const listener = new Listener(nodes);
  await listener.watch('n3');
  await nodes.lead('n2');
  expect(await longestDelayMs(nodes, listener)).toBeLessThan(promptMs);
  await nodes.run(60_000);
  expect(await longestDelayMs(nodes, listener)).toBeLessThan(promptMs);
});

test('only a node with a live watch gets notices, until its lease expires', async () => {
  const nodes = await Nodes.start();
  await nodes.lead('n1');
  const listener = new Listener(nodes);
  const ignore = (): void => undefined;
  const sink = {
    event: ignore,
    bookmark: ignore,
    synced: ignore,
    end: ignore,
    queuedBytes: () => 0,
    drained: () => Promise.resolve(),
  };
  const target = { type: 'prefix', bytes: Buffer.alloc(0) } as const;
  const cursorOnly = { target, from: undefined, cursorOnly: true, begin: () => sink } as const;
  const { outcome } = await nodes.done(
    started(nodes, 'n2', nodes.node('n2').kv()!.watch(cursorOnly, clientContext(3000))),
  );
  expect(outcome.type).toBe('watching');
  expect(await getsNotices(nodes, 'n2')).toBe(false);

  await listener.watch('n2');
  expect([await getsNotices(nodes, 'n2'), await getsNotices(nodes, 'n3')]).toEqual([true, false]);

  listener.close();
  await nodes.run(46_000);
  expect(await getsNotices(nodes, 'n2')).toBe(false);
});

test("a lock's waiter on a follower polls the leader, so it gets the lock at once without notices", async () => {
  const { nodes, hold, lease, ask, release } = await start();
  const holder = await hold();
  const waiter = ask(await lease(), {}, 'n2');
  await nodes.run(3000);
  expect(await getsNotices(nodes, 'n2')).toBe(false);
  await release(holder.id);
  expect(await nodes.until(() => typeof waiter.outcome === 'number')).toBeLessThan(promptMs);
});

test("a follower's bookmark does not wait for a heartbeat after a write to other keys", async () => {
  // Heartbeats and bookmarks would otherwise fall on the same ticks.
  const nodes = await Nodes.start({ settings: { watch: { bookmarkMs: 1030 } } });
  await nodes.lead('n1');
  const listener = await listen(nodes, 'n2', 'quiet');
  await nodes.run(nodes.world.config.watch.bookmarkMs - promptMs);
  await write(nodes, 'n1', put('k', 'v'));
  await nodes.until(() => listener.bookmarks === 2, 2 * promptMs);
});

test('the first event of a new range, and of a resumed one, reaches a follower at once', async () => {
  const nodes = await Nodes.start();
  await nodes.lead('n1');
  await listen(nodes, 'n3', 'other');
  await listen(nodes, 'n2', 'other');
  for (const key of ['a', 'b', 'c']) {
    const listener = await listen(nodes, 'n2', key);
    await write(nodes, 'n1', put(key, 'v'));
    await nodes.until(() => listener.told.length === 1, promptMs);
    listener.close();
    await write(nodes, 'n1', put(key, 'v'));
    await listener.watch('n3');
    await nodes.until(() => listener.told.length === 2, promptMs);
  }
});
