/** What the commands on the cluster itself do. */
import type { ClusterCalls, Plan, UpgradeStatus } from '../../client/connect.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { printLines, printNotice, withStore, type ClientWords } from '../session/client-session.ts';
import { eventLines, nodeLines, operationLines, partitionLines, planLines } from './cluster-lines.ts';
import { upgradeLines } from './upgrade-lines.ts';

export interface ChangeWords extends ClientWords {
  readonly dryRun?: boolean;
}

export interface AddWords extends ChangeWords {
  readonly http: string;
  readonly peer: string;
  readonly label: Readonly<Record<string, string>>;
  readonly weight?: number;
}

export interface EventsWords extends ClientWords {
  readonly limit: number;
}

export const oldNodeAdvice = 'That node has not been upgraded yet. Pass an upgraded node with --server.';

export async function runNodeList(words: ClientWords): Promise<void> {
  await withStore(words, async (store) => {
    const { nodes } = await store.status();
    return printLines(words, nodes, nodeLines(nodes));
  });
}

export async function runNodeAdd(nodeId: string, words: AddWords): Promise<void> {
  await withStore(words, async ({ cluster }) => {
    const { http, peer, label: labels, weight } = words;
    const node = { nodeId, http, peer, labels, ...(weight === undefined ? {} : { weight }) };
    const plan = await cluster.addNode(node, { dryRun: words.dryRun === true });
    return printPlan(plan, words, `${nodeId} is joining.`);
  });
}

export async function runNodeDrain(nodeId: string, words: ChangeWords): Promise<void> {
  await withStore(words, async ({ cluster }) => {
    const plan = await cluster.removeNode(nodeId, { dryRun: words.dryRun === true });
    return printPlan(plan, words, `${nodeId} is draining and will leave the cluster once it holds no replicas.`);
  });
}

export async function runNodeReadmit(nodeId: string, words: ChangeWords): Promise<void> {
  await withStore(words, async ({ cluster }) => {
    const dryRun = words.dryRun === true;
    const plan = await cluster.readmitNode(nodeId, { dryRun }).catch(adviseOfOldNode);
    const said = `${nodeId} may join again. Start it with an empty data directory.`;
    return printLines(words, plan, [dryRun ? 'Dry run: nothing was changed.' : said]);
  });
}

export async function runRebalance(words: ChangeWords): Promise<void> {
  await withStore(words, async ({ cluster }) => {
    const plan = await cluster.rebalance({ dryRun: words.dryRun === true });
    return printPlan(plan, words, 'Leaders are rebalanced after any moves finish.');
  });
}

export async function runPartitionList(words: ClientWords): Promise<void> {
  await withStore(words, async (store) => {
    const { partitions } = await store.status();
    return printLines(words, partitions, partitionLines(partitions));
  });
}

export async function runPartitionTransfer(
  { partition, nodeId }: { readonly partition: number; readonly nodeId: string },
  words: ClientWords,
): Promise<void> {
  await withStore(words, async ({ cluster }) => {
    const { leader, term } = await cluster.moveLeader(partition, nodeId);
    const said = `partition ${partition} is led by ${leader} in term ${term}`;
    return printLines(words, { partition, leader, term }, [said]);
  });
}

export async function runOperations(words: ClientWords): Promise<void> {
  await withStore(words, async ({ cluster }) => {
    const operations = await cluster.operations();
    return printLines(words, operations, operationLines(operations));
  });
}

export async function runEvents(words: EventsWords): Promise<void> {
  await withStore(words, async ({ cluster }) => {
    const events = await cluster.events({ limit: words.limit }).catch(adviseOfOldNode);
    return printLines(words, events, eventLines(events));
  });
}

export function runUpgradeStatus(words: ClientWords): Promise<void> {
  return runUpgrade(words, (cluster) => cluster.upgradeStatus());
}

export function runUpgradeFinalize(words: ClientWords): Promise<void> {
  return runUpgrade(words, (cluster) => cluster.finalizeUpgrade());
}

async function runUpgrade(words: ClientWords, call: (cluster: ClusterCalls) => Promise<UpgradeStatus>): Promise<void> {
  await withStore(words, async ({ cluster }) => {
    const status = await call(cluster).catch(adviseOfOldNode);
    return printLines(words, status, upgradeLines(status));
  });
}

export function adviseOfOldNode(error: unknown): never {
  if (error instanceof FlotillaError && error.code === 'route_not_found') printNotice(oldNodeAdvice);
  throw error;
}

/** `said`: what has been decided, besides the moves. */
export function printPlan(plan: Plan, words: ChangeWords, said: string): Promise<boolean> {
  const end = words.dryRun === true ? 'Dry run: nothing was changed.' : `${said} Follow progress with: flotilla ops`;
  return printLines(words, plan, [...planLines(plan), end]);
}
