/** Races of a transaction whose keys and ranges share a partition. Each resolves with whether its ranges held. */
import { put } from '../../core/kv/partition.ts';
import { commit, fill, holdAll, scan, startCommit } from './range-world.ts';
import { moves, SplitWorld, stays } from './split-world.ts';
import { Client, start } from './transaction-world.ts';
import { Nodes } from './world.ts';

type Held = boolean | string;

/** One partition, with a client at its leader, n1, and one at a follower. */
export async function startAlone(): Promise<{ nodes: Nodes; client: Client; other: Client }> {
  const nodes = await Nodes.start();
  await nodes.lead('n1');
  return { nodes, client: new Client(nodes), other: new Client(nodes, 'n2') };
}

export async function insertTogether(): Promise<Held[]> {
  const { client } = await startAlone();
  const { mark } = await scan(client, 'r/');
  return client.done(Promise.all(['r/1', 'r/2'].map((key) => startCommit(client, [mark], { then: [put(key, 'v')] }))));
}

export async function commitBeforeFinish(): Promise<Held> {
  const { client, other, keys } = await start();
  const tag = `{${keys[2]}}`;
  const { mark } = await scan(other, `${tag}r/`);
  holdAll(client, 'finish');
  await commit(client, [], { then: [put(keys[0], 'v'), put(`${tag}r/new`, 'v')] });
  return commit(other, [mark], { then: [put(`${tag}count`, '0')] });
}

export async function insertWhileLocked(): Promise<Held> {
  const { nodes, client, other, keys } = await start();
  const tag = `{${keys[2]}}`;
  const { mark } = await scan(other, `${tag}r/`);
  const finish = holdAll(client, 'finish');
  await commit(client, [], { then: [put(keys[0], 'v'), put(`${tag}count`, '0')] });
  const waiting = startCommit(other, [mark], { then: [put(`${tag}count`, '0')] });
  await nodes.run(50);
  await fill(other, [`${tag}r/new`]);
  await finish();
  return other.done(waiting);
}

export async function expireWhileHeld(): Promise<Held> {
  const { nodes, client } = await startAlone();
  await client.done(client.write(put('r/key', 'v', { ttlMs: 200 })));
  const { mark } = await scan(client, 'r/');
  const resume = nodes.replica('n1').writeHold.begin(() => undefined)!;
  await nodes.run(10);
  const waiting = startCommit(client, [mark], { then: [put('count', '1')] });
  await nodes.run(300);
  resume();
  return client.done(waiting);
}

/** The transaction is held up between its two checks. */
export async function splitWhileQueued(): Promise<Held> {
  const world = await SplitWorld.start();
  const { nodes, client } = world;
  const { mark } = await scan(client, moves);
  let resume: (() => void) | undefined;
  // The stage of a split is the first after the check of the ranges.
  const stopObserving = nodes.replica(client.node.nodeId).split.observe({
    applied: () => undefined,
    charge: () => undefined,
    holds: ({ proceed }) => {
      stopObserving();
      resume = proceed;
      return true;
    },
  });
  const waiting = startCommit(client, [mark], { then: [put(stays, 'v')], timeoutMs: 30_000 });
  await nodes.until(() => resume !== undefined);
  await world.begin();
  await world.untilOpen();
  await world.write(put(moves, 'v'));
  resume?.();
  return client.done(waiting);
}

export async function forwardOutdated(): Promise<Held> {
  const { other } = await startAlone();
  const { mark } = await scan(other, 'r/');
  await fill(other, ['r/new']);
  return commit(other, [mark], { then: [put('count', '0')] });
}

export async function retryCommitted(): Promise<Held[]> {
  const { client, other } = await startAlone();
  const { mark } = await scan(client, 'r/');
  const request = { then: [put('r/new', 'v')], idempotencyKey: 'key' };
  return [await commit(client, [mark], request), await commit(other, [mark], request)];
}
