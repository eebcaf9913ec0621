/** The state that a node reports for a replica that is receiving a snapshot. */
import { expect, test } from 'vitest';
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from './clients.ts';
import { fill } from './range-world.ts';
import { Client } from './transaction-world.ts';
import { Nodes, p1 } from './world.ts';

/** The log is short, and a snapshot takes seconds to send. */
const settings = {
  raft: { logKeepEntries: 4, logKeepBytes: 1024, compactEntriesMin: 4 },
  snapshots: { chunkBytes: 1024 },
  placement: { moveBytesPerSecondMax: 4096 },
};

test('a replica is in the state `snapshot` while it is sent one, and `ok` once it has it', async () => {
  const nodes = await Nodes.start({ names: ['n1', 'n2', 'n3'], replicationFactor: 3, settings });
  await nodes.lead('n1');
  nodes.node('n3').kill();
  await new Clients(nodes, new Random(1, 'clients')).write(40);
  await nodes.run(3000);
  const leaderSends = (): boolean | undefined =>
    nodes
      .node('n1')
      .replica(p1)
      ?.status()
      .progress.some(({ state }) => state === 'snapshot');
  const states = async (): Promise<Record<string, string>> => {
    const admin = nodes.node('n2').admin();
    if (admin === undefined) throw new Error('n2 is down');
    nodes.world.scheduler.maySettlePromises();
    const [partition] = (await nodes.done(admin.partitionStatus())).outcome;
    return Object.fromEntries(partition?.replicas.map(({ nodeId, state }) => [nodeId, state]) ?? []);
  };

  nodes.node('n3').start();
  await nodes.until(() => nodes.node('n3').state() === 'up' && leaderSends() === true);
  await nodes.run(700);
  expect(await states()).toEqual({ n1: 'ok', n2: 'ok', n3: 'snapshot' });

  await nodes.until(() => leaderSends() === false);
  expect(await states()).toEqual({ n1: 'ok', n2: 'ok', n3: 'ok' });
});

test('a dead node lags by the entries of the current leader, not by the whole log', async () => {
  const nodes = await Nodes.start({ names: ['n1', 'n2', 'n3'], replicationFactor: 3 });
  await nodes.lead('n1');
  for (let n = 0; n < 20; n += 1) await fill(new Client(nodes, 'n1'), ['k']);
  const before = nodes.replica('n1').status().lastIndex;
  nodes.node('n1').kill();
  await nodes.run(3000);
  await fill(new Client(nodes, 'n2'), ['k']);
  const { outcome } = await nodes.done(nodes.node('n2').admin()!.partitionStatus());
  const { replicas, commitIndex } = outcome.find(({ id }) => id === p1)!;
  expect(before).toBeGreaterThan(10);
  expect(replicas.find(({ nodeId }) => nodeId === 'n1')).toMatchObject({ matchIndex: 0, lag: commitIndex - before });
});
