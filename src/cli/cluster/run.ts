/** Runs the commands that manage a cluster. */
import { ClusterCalls } from '../../client/admin/cluster.ts';
import type { PartitionStatus, Plan, UpgradeStatus } from '../../client/connect.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { historyLines } from './history-lines.ts';
import { eventLines, metadataLines, nodeLines, operationLines, partitionLines, planLines } from './lines.ts';
import { growthLines, partitioningLines } from './split-lines.ts';
import { upgradeLines } from './upgrade-lines.ts';

export interface ChangeFlags extends ClientFlags {
  readonly dryRun?: boolean;
}

export interface AddFlags extends ChangeFlags {
  readonly http: string;
  readonly peer: string;
  readonly label: Readonly<Record<string, string>>;
  readonly weight?: number;
}

export interface EventsFlags extends ClientFlags {
  readonly limit: number;
}

export interface HistoryFlags extends ClientFlags {
  readonly last: string;
}

export const oldNodeAdvice = 'That node has not been upgraded yet. Pass an upgraded node with --server.';

export async function runNodeList(flags: ClientFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const { nodes, metadata } = await store.status();
    await printLines(flags, nodes, nodeLines(nodes));
    reportMetadataGroup(metadata, flags);
  });
}

export async function runNodeAdd(nodeId: string, flags: AddFlags): Promise<void> {
  await withStore(flags, async ({ cluster }) => {
    const { http, peer, label: labels, weight } = flags;
    const node = { nodeId, http, peer, labels, ...(weight === undefined ? {} : { weight }) };
    const plan = await cluster.addNode(node, { dryRun: flags.dryRun === true });
    return printPlan(plan, flags, `${nodeId} is joining.`);
  });
}

export async function runNodeDrain(nodeId: string, flags: ChangeFlags): Promise<void> {
  await withStore(flags, async ({ cluster }) => {
    const plan = await cluster.removeNode(nodeId, { dryRun: flags.dryRun === true });
    return printPlan(plan, flags, `${nodeId} is draining and will leave the cluster once it holds no replicas.`);
  });
}

export async function runNodeReadmit(nodeId: string, flags: ChangeFlags): Promise<void> {
  await withStore(flags, async ({ cluster }) => {
    const dryRun = flags.dryRun === true;
    const plan = await cluster.readmitNode(nodeId, { dryRun }).catch(explainOldNode);
    const message = `${nodeId} may join again. Start it with an empty data directory.`;
    return printLines(flags, plan, [dryRun ? 'Dry run: nothing was changed.' : message]);
  });
}

export async function runRebalance(flags: ChangeFlags): Promise<void> {
  await withStore(flags, async ({ cluster }) => {
    const plan = await cluster.rebalance({ dryRun: flags.dryRun === true });
    return printPlan(plan, flags, 'Leaders are rebalanced after any moves finish.');
  });
}

export async function runPartitionList(flags: ClientFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const { partitions, metadata } = await store.status();
    await printLines(flags, partitions, partitionLines(partitions));
    reportMetadataGroup(metadata, flags);
  });
}

/** On stderr, because a script would take the line for a row of the table. */
function reportMetadataGroup(metadata: PartitionStatus | undefined, { json }: ClientFlags): void {
  if (json !== true) metadataLines(metadata).forEach(printNotice);
}

export async function runPartitionTransfer(
  { partition, nodeId }: { readonly partition: number; readonly nodeId: string },
  flags: ClientFlags,
): Promise<void> {
  await withStore(flags, async ({ cluster }) => {
    const { leader, term } = await cluster.moveLeader(partition, nodeId);
    const message = `partition ${partition} is led by ${leader} in term ${term}`;
    return printLines(flags, { partition, leader, term }, [message]);
  });
}

export async function runOperations(flags: ClientFlags): Promise<void> {
  await withStore(flags, async ({ cluster }) => {
    const { operations, partitioning } = await ClusterCalls.progressOf(cluster);
    const onlySplits = operations.length === 0 && partitioning !== undefined && partitioning.splits.length > 0;
    const lines = onlySplits
      ? partitioningLines(partitioning)
      : [...operationLines(operations), ...growthLines(partitioning)];
    return printLines(flags, operations, lines);
  });
}

export async function runEvents(flags: EventsFlags): Promise<void> {
  await withStore(flags, async ({ cluster }) => {
    const events = await cluster.events({ limit: flags.limit }).catch(explainOldNode);
    return printLines(flags, events, eventLines(events));
  });
}

export async function runHistory(flags: HistoryFlags): Promise<void> {
  await withStore(flags, async ({ cluster }) => {
    const history = await cluster.history({ last: flags.last }).catch(explainOldNode);
    return printLines(flags, history, historyLines(history));
  });
}

export function runUpgradeStatus(flags: ClientFlags): Promise<void> {
  return runUpgrade(flags, (cluster) => cluster.upgradeStatus());
}

export function runUpgradeFinalize(flags: ClientFlags): Promise<void> {
  return runUpgrade(flags, (cluster) => cluster.finalizeUpgrade());
}

async function runUpgrade(flags: ClientFlags, call: (cluster: ClusterCalls) => Promise<UpgradeStatus>): Promise<void> {
  await withStore(flags, async ({ cluster }) => {
    const status = await call(cluster).catch(explainOldNode);
    return printLines(flags, status, upgradeLines(status));
  });
}

export function explainOldNode(error: unknown): never {
  if (error instanceof FlotillaError && error.code === 'route_not_found') printNotice(oldNodeAdvice);
  throw error;
}

/** `message` describes the change, and follows the list of moves. */
export function printPlan(plan: Plan, flags: ChangeFlags, message: string): Promise<boolean> {
  const end = flags.dryRun === true ? 'Dry run: nothing was changed.' : `${message} Follow progress with: flotilla ops`;
  return printLines(flags, plan, [...planLines(plan), end]);
}
