/** Listings and atomic reads on whole nodes in virtual time, and the schedules that careless versions get wrong. */
import { prefixEnd } from '../../../src/base/bytes.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { ScanQuery } from '../../../src/server/service/scan/merge.ts';
import { clientContext } from '../../../src/testing/sim/workload/context.ts';
import { put } from '../../core/kv/partition.ts';
import { keyIn, n, started, twoLeaders, write } from './backup-world.ts';
import type { Nodes } from './world.ts';

/** The values under a prefix, or why the listing failed. */
export async function list(nodes: Nodes, at: string, prefix: string, more: Partial<ScanQuery> = {}): Promise<string> {
  const kv = nodes.node(at).kv()!;
  const from = Buffer.from(prefix);
  const query = { from, to: prefixEnd(from), reverse: false, keysOnly: false, ...more };
  const memory = new RequestMemory(kv.memory);
  const reading = kv.scanPage({ query, limit: 100 }, clientContext(300), memory);
  const { outcome } = await nodes.done(started(nodes, at, reading));
  memory.finish(0);
  if (outcome.type !== 'page') return outcome.type === 'failed' ? outcome.outcome.type : outcome.code;
  return outcome.items.map(({ record, folder }) => Buffer.from(folder ?? record.value).toString()).join(' ');
}

/** Reads until every leader knows its followers' term stamps, and every node the leaders. */
export async function warmUp(nodes: Nodes): Promise<void> {
  for (const { nodeId } of nodes.all) await list(nodes, nodeId, 'none');
  await nodes.run(400);
}

/**
 * n1 leads partition 1 and is replaced without noticing, because it gets no Raft message of that group. It stays
 * connected. The successor overwrites a key, which a listing through `at` then reads.
 */
export async function listPastDeposedLeader(at: 'n1' | 'n2'): Promise<string> {
  const nodes = await twoLeaders({ settings: { raft: { quiesceTicks: 1 } } });
  const key = keyIn(nodes, 1, 'k');
  await write(nodes, 'n1', put(key, 'old'));
  await warmUp(nodes);
  const p1 = 1 as PartitionId;
  const [deposed, successor] = ['n1', 'n3'].map((name) => nodes.node(name).replica(p1)!);
  const leader = deposed!.leader();
  Object.assign(deposed!, { receive: () => undefined, tick: () => undefined });
  for (const name of ['n2', 'n3']) nodes.node(name).replica(p1)!.peerGone(n(1));
  await nodes.until(() => ![undefined, 'n1'].includes(successor!.leader()?.nodeId));
  await write(nodes, 'n3', put(key, 'new'));
  // As if its replica had voted and not yet heard from the winner, and its hint were out of date.
  if (at === 'n2') Object.assign(nodes.node('n2').replica(p1)!, { leader: () => ({ ...leader, term: 99 }) });
  return list(nodes, at, 'k');
}
