/** The outcomes that the client reports stay correct while leaders are killed and frozen. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { ClientWorkload } from '../support/client-workload.ts';
import { pauseLoadUntilListening } from '../support/load-pause.ts';
import { sharedRequests } from '../support/shared-requests.ts';

const partitions = 3;

/** Waits until the running nodes have replaced `node` as the leader of every partition. */
async function replaced(cluster: TestCluster, node: TestNode): Promise<void> {
  const leaders = () => Promise.all(Array.from({ length: partitions }, (_, i) => cluster.leaderOf(i + 1)));
  const isReplaced = async () => (await leaders()).every((leader) => leader !== undefined && leader !== node);
  await expect.poll(isReplaced, { interval: 250 }).toBe(true);
}

test('the history is linearizable, no write is lost or doubled, and not_applied is true', async () => {
  const cluster = await startCluster({ partitions, failover: true });
  onTestFinished(() => cluster.close());
  const urls = cluster.nodes.map(({ url }) => url);
  const [store, otherStore] = [connect(urls), connect(urls)];
  const workload = new ClientWorkload({ prefix: '', callers: 96, store, otherStore });
  onTestFinished(() => workload.stop());
  const recover = async () => {
    await cluster.waitReady();
    const before = await sharedRequests(cluster);
    await workload.progress(1000);
    await expect
      .poll(() => sharedRequests(cluster), { message: 'calls are batched', interval: 250 })
      .toBeGreaterThan(before);
  };
  await recover();

  const killed = await cluster.mostLeading();
  await killed.kill();
  await workload.progress(500);
  await pauseLoadUntilListening(killed, killed.restart());
  await recover();

  // The node wakes up as a deposed leader, with requests in its sockets that have since been retried elsewhere.
  const frozen = await cluster.mostLeading();
  frozen.pause();
  await replaced(cluster, frozen);
  await workload.progress(1000);
  frozen.resume();
  await recover();

  // No node keeps anything in memory, so retries now depend on what was stored.
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  await Promise.all(cluster.nodes.map((node) => node.restart()));
  await recover();

  await workload.finish();
  for (const [path, count] of Object.entries(workload.seen)) expect(count, path).toBeGreaterThan(0);
}, 600_000);
