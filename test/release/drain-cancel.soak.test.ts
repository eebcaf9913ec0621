/** A drain that waits for a dead node, on real processes of which some still run bb443d0b. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { runInProcess } from '../cli/in-process.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease('bb443d0b');
const patience = { timeout: 120_000, interval: 500 };

test('it is explained and can be cancelled once an upgraded node is the controller', { timeout: 600_000 }, async () => {
  // A busy machine must not change the controller.
  const { cluster, urls } = await startReleased(release, 4, { nodes: 4, settings: { raft: { tickMs: 400 } } });
  const store = connect(urls, { timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  const voters = (await store.status()).metadata!.replicas.map(({ nodeId }) => nodeId);
  const [upgraded, old, drained] = voters.map((id) => cluster.nodes.find(({ nodeId }) => nodeId === id)!);
  const dead = cluster.nodes.find(({ nodeId }) => !voters.includes(nodeId))!;
  await replacer(cluster, () => Promise.resolve())(upgraded!, workingTree);
  const lead = (nodeId: string) => expect.poll(() => store.cluster.moveLeader(0, nodeId), patience).toBeDefined();
  const flotilla = async (...words: string[]) => {
    const { stdout, stderr } = await runInProcess([...words, '--server', upgraded!.url]);
    return stdout + stderr;
  };
  const stateOfDrained = async () =>
    (await store.status()).nodes.find(({ nodeId }) => nodeId === drained!.nodeId)?.state;

  await lead(old!.nodeId);
  await dead.kill();
  await expect.poll(() => flotilla('node', 'drain', drained!.nodeId), patience).toContain('is draining');
  expect(await flotilla('node', 'drain', drained!.nodeId, '--cancel')).toContain('cannot cancel a drain');

  await lead(upgraded!.nodeId);
  const cause = new RegExp(`the drain of ${drained!.nodeId} waits in .*: ${dead.nodeId} is down`);
  await expect.poll(() => flotilla('ops'), patience).toMatch(cause);
  expect(await flotilla('doctor')).toMatch(cause);
  const metrics = await cluster.request('GET', '/metrics', { node: upgraded! });
  expect(metrics.text()).toContain('\nflotilla_changes_waiting{type="drain",cause="node_down"} 1\n');
  expect(await flotilla('node', 'drain', drained!.nodeId, '--cancel')).toContain('stays in the cluster');
  await expect.poll(stateOfDrained, patience).toBe('up');
  expect(await flotilla('events')).toContain(`the drain of ${drained!.nodeId} was cancelled`);

  await lead(old!.nodeId);
  await expect.poll(() => store.cluster.operations(), patience).toEqual([]);
  expect(await stateOfDrained()).toBe('up');
});
