/** Snapshots on whole nodes in virtual time, and the schedules that a careless one gets wrong. */
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { Refusal } from '../../../src/server/service/refusal.ts';
import type { AtInstant } from '../../../src/server/service/scan/at-instant.ts';
import type { ScanItem, ScanQuery } from '../../../src/server/service/scan/merge.ts';
import type { Instant } from '../../../src/server/service/snapshots/instant.ts';
import { prefixQuery } from '../../tools/simulator/workload/client.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { del, put, touch } from '../../core/kv/partition.ts';
import { keyIn, n, twoLeaders, untilAsked } from './backup-world.ts';
import { commit, fill, holdAll, startCommit, unshareReads } from './range-world.ts';
import { moves, SplitWorld, stays } from './split-world.ts';
import { Client, start } from './transaction-world.ts';
import type { Nodes } from './world.ts';

export interface ListOptions extends AtInstant, Partial<ScanQuery> {
  readonly limit?: number;
  readonly timeoutMs?: number;
}

export interface Listing {
  /** The values in the order of their keys, or the reason for the failure. */
  readonly text: string;
  /** The id with which to continue. */
  readonly snapshot?: string | undefined;
}

export function valuesOf(items: readonly ScanItem[]): string {
  return items.map(({ record }) => Buffer.from(record.value).toString()).join(' ');
}

export function reasonOf(
  failure: { readonly type: 'failed'; readonly outcome: KvOutcome | Refusal } | Refusal,
): string {
  const outcome = failure.type === 'failed' ? failure.outcome : failure;
  return outcome.type === 'refused' ? outcome.code : outcome.type;
}

export async function startListing(client: Client, prefix: string, options: ListOptions = {}): Promise<Listing> {
  const { limit, timeoutMs = 5000, snapshot, hold, ...rest } = options;
  const request = { query: { ...prefixQuery(Buffer.from(prefix)), ...rest }, limit, snapshot, hold };
  const memory = new RequestMemory(client.kv.memory);
  const page = await client.start(client.kv.scanPage(request, clientContext(timeoutMs), memory));
  return page.type === 'page' ? { text: valuesOf(page.items), snapshot: page.snapshot } : { text: reasonOf(page) };
}

export async function list(client: Client, prefix: string, options?: ListOptions): Promise<string> {
  return (await client.done(startListing(client, prefix, options))).text;
}

export async function startSnapshot(client: Client, prefix: string): Promise<string> {
  const outcome = await client.start(client.kv.openSnapshot(prefixQuery(Buffer.from(prefix)), clientContext(5000)));
  if (outcome.type !== 'snapshot') throw new Error(`no snapshot: ${reasonOf(outcome)}`);
  return outcome.id;
}

export function snapshotOf(client: Client, prefix: string): Promise<string> {
  return client.done(startSnapshot(client, prefix));
}

export function partsOf(client: Client, snapshot: string): Instant['parts'] {
  return (client.kv.snapshots!.parse(snapshot) as Instant).parts;
}

export async function closeViews(nodes: Nodes, client: Client, snapshot: string): Promise<void> {
  client.kv.releaseSnapshot(snapshot, clientContext(5000));
  await nodes.run(10);
}

export function openViews(nodes: Nodes): number {
  return nodes.all.reduce((sum, node) => sum + (node.readings()?.instantReads.openViews ?? 0), 0);
}

/** Asks a node for a cut, as a reader does whose range keeps changing. Resolves with an id. */
export async function joinCut(client: Client, prefix: string, at: NodeId = n(1)): Promise<string> {
  const { from, to } = prefixQuery(Buffer.from(prefix));
  const request = { from, to: to ?? null, owner: '', timeoutMs: 5000 };
  const cut = await client.start(client.node.servicePorts()!.views!.cut(at, request, 6000));
  if (!cut) throw new Error('no cut');
  return client.kv.snapshots!.format({ ...cut, bounds: { from, to } });
}

/** A page has read partition 1 when a key moves there from partition 3. */
export async function moveDuringPage(): Promise<string> {
  const { nodes, client, other, keys } = await start({ settings: { limits: { scanPiecesAtOnce: 1 } } });
  await fill(client, [keys[2]], 'moving');
  await nodes.run(500);
  unshareReads(client);
  let reads = 0;
  client.intercept = async (step, send) => {
    if (step === 'range' && (reads += 1) === 2) await other.txn({ then: [del(keys[2]), put(keys[0], 'moving')] });
    return send();
  };
  return list(client, 'k');
}

export async function deleteAfterSnapshot(): Promise<string> {
  const { client, keys } = await start();
  await fill(client, keys, 'old');
  const snapshot = await snapshotOf(client, 'k');
  await client.done(client.write(del(keys[0])));
  return list(client, 'k', { snapshot });
}

export async function writeAfterLostViews(): Promise<string> {
  const { nodes, client, keys } = await start();
  await fill(client, keys, 'old');
  const snapshot = await snapshotOf(client, 'k');
  await closeViews(nodes, client, snapshot);
  await fill(client, [keys[0]], 'new');
  return list(client, 'k', { snapshot });
}

/** The key is removed long before the snapshot is read again, so only the log shows that it existed. */
export async function expireAfterLostViews(): Promise<string> {
  const { nodes, client } = await start();
  await fill(client, ['{t}/lasting'], 'lasting');
  await client.done(client.write(put('{t}/expiring', 'expiring', { ttlMs: 500 })));
  const snapshot = await snapshotOf(client, '{t}/');
  await closeViews(nodes, client, snapshot);
  await nodes.run(5000);
  return list(client, '{t}/', { snapshot });
}

export async function splitAfterLostViews(): Promise<string> {
  const world = await SplitWorld.start();
  const { nodes, client } = world;
  await fill(client, [stays], 'stays');
  await fill(client, [moves], 'moves');
  const snapshot = await snapshotOf(client, '');
  await closeViews(nodes, client, snapshot);
  await world.split();
  return list(client, '', { snapshot });
}

/** A transaction is acknowledged, but only its home has written its key. Its other share is finished after `lateMs`. */
export async function snapshotBeforeFinish(lateMs: number): Promise<string> {
  const { nodes, client, other, keys } = await start();
  await fill(client, [keys[0], keys[2]], 'old');
  const finish = holdAll(client, 'finish');
  await commit(client, [], { then: [put(keys[0], 'new'), put(keys[2], 'new')] });
  await nodes.run(200);
  nodes.world.scheduler.after(lateMs, () => void finish());
  return list(other, 'k', { snapshot: await snapshotOf(other, 'k') });
}

/** A transaction that renews a key has locked it in time, but commits only after the old TTL has ended. */
export async function snapshotOfLockedKey(): Promise<{ during: string; after: string }> {
  const { nodes, client, other, keys } = await start();
  await client.done(client.write(put(keys[2], 'renewed', { ttlMs: 300 })));
  const decide = holdAll(client, 'decide');
  const renewal = startCommit(client, [], { then: [touch(keys[2], 60_000), put(client.keys('x')[0], 'v')] });
  await nodes.run(400);
  // Advances the log time of the key's partition.
  await fill(other, [client.keys('y')[2]]);
  const during = await list(other, 'k', { snapshot: await snapshotOf(other, 'k') });
  await decide();
  await client.done(renewal);
  return { during, after: await list(other, 'k') };
}

/**
 * A view waits for a lock. The entry that releases it and a touch of another key are both in flight when that key's old
 * TTL ends, and the view opens between the two.
 */
export async function touchWhileOpening(): Promise<string> {
  const { nodes, client, keys } = await start();
  const tagged = (name: string): string => `{${keys[2]}}/${name}`;
  const holder = client.kv.leaderOf(3)!;
  const leader = new Client(nodes, holder);
  await leader.done(leader.write(put(tagged('a'), 'touched', { ttlMs: 200 })));
  const finish = holdAll(client, 'finish');
  await commit(client, [], { then: [put(client.keys('x')[0], 'v'), put(tagged('b'), 'locked')] });
  const opening = startSnapshot(leader, tagged(''));
  await nodes.run(50);
  const followers = nodes.all.filter(({ nodeId }) => nodeId !== holder);
  for (const { nodeId } of followers) nodes.network.clog(holder, nodeId, 250);
  await finish();
  await nodes.run(20);
  void leader.txn({ then: [touch(tagged('a'), 60_000)] });
  return list(leader, tagged(''), { snapshot: await leader.done(opening) });
}

/** A reader arrives at n3 after a write, while a cut that precedes the write still waits for n2 to confirm it. */
export async function joinRunningCut(): Promise<string> {
  const nodes = await twoLeaders();
  const client = new Client(nodes);
  const key = keyIn(nodes, 1, 'k');
  await fill(client, [key], 'old');
  const first = joinCut(client, 'k', n(3));
  await untilAsked(nodes, 'backup.confirm');
  nodes.network.clog(n(2), n(3), 300);
  await nodes.run(10);
  await fill(client, [key], 'new');
  const [, snapshot] = await client.done(Promise.all([first, joinCut(client, 'k', n(3))]));
  return list(client, 'k', { snapshot });
}
