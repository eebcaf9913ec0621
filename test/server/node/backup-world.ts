/** Backups on whole nodes in virtual time, and the two schedules that a careless cut gets wrong. */
import type { BackupRecord } from '../../../src/api/backup/format.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { DeleteOperation } from '../../../src/core/kv/commands/delete.ts';
import type { PutOperation } from '../../../src/core/kv/commands/put.ts';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { isRefusal } from '../../../src/server/service/refusal.ts';
import { findDifference } from '../../tools/simulator/checkers/increment-check.ts';
import { readBackupAt } from '../../tools/simulator/workload/backups.ts';
import { readCut, type CutContents } from '../../tools/simulator/workload/increments.ts';
import { put } from '../../core/kv/partition.ts';
import { Nodes, type NodesOptions } from './world.ts';

export const n = (number: number): NodeId => `n${number}` as NodeId;

/** Two partitions, led by n1 and n2. */
export async function twoLeaders(options: NodesOptions = {}): Promise<Nodes> {
  const nodes = await Nodes.start({ partitions: 2, ...options });
  for (const number of [1, 2]) await lead(nodes, number, n(number));
  return nodes;
}

export async function lead(nodes: Nodes, partition: number, to: NodeId): Promise<void> {
  const admin = nodes.node(to).admin()!;
  await nodes.done(started(nodes, to, admin.transferLeadership(partition as PartitionId, to, admin.nowMs() + 5000)));
  await nodes.run(100);
}

export function started<T>(nodes: Nodes, at: string, work: Promise<T>): Promise<T> {
  nodes.world.scheduler.maySettlePromises();
  return nodes.node(at).counted(work);
}

/** A key of the partition that starts with `name`. */
export function keyIn(nodes: Nodes, partition: number, name: string): string {
  let key = name;
  while (nodes.world.map.partitionOf(keyHash(Buffer.from(key))).id !== partition) key += '.';
  return key;
}

/** Resolves with the time that the write took. */
export async function write(nodes: Nodes, at: string, operation: PutOperation | DeleteOperation): Promise<number> {
  const request = { type: 'write', key: operation.key, body: encodeCommand(operation) } as const;
  nodes.world.scheduler.maySettlePromises();
  const writing = nodes.node(at).execute(request, { route: 'forward', hops: 0, deadlineAt: nodes.now() + 5000 });
  const { outcome, tookMs } = await nodes.done(writing);
  if (outcome.type !== 'done') throw new Error(`the write failed: ${outcome.type}`);
  return tookMs;
}

export function startBackup(nodes: Nodes, at: string, { pauseMs = 200, timeoutMs = 30_000 } = {}) {
  const node = nodes.node(at);
  return started(nodes, at, readBackupAt(node, node.services()!.backups, { pauseMs, timeoutMs }));
}

/** The first letters of the keys in a backup, or why it failed. */
export async function lettersOf(nodes: Nodes, backup: Promise<readonly BackupRecord[] | string>): Promise<string> {
  const { outcome } = await nodes.done(backup, 60_000);
  if (typeof outcome === 'string') return outcome;
  const letters = outcome.map(({ key }) => String.fromCharCode(key[0]!));
  return letters.toSorted().join('');
}

export async function cutAt(
  nodes: Nodes,
  at: string,
  { since, holdMs = 0 }: { since?: CutContents; holdMs?: number } = {},
) {
  const request = { since: since?.position, holdMs, deadlineAt: nodes.now() + 5000 };
  const { outcome } = await nodes.done(started(nodes, at, readCut(nodes.node(at).backups()!, request)));
  if (isRefusal(outcome)) throw new Error(outcome.detail);
  return outcome;
}

/** The changes by the first letters of their keys, or why there are none. Throws unless they give the full backup. */
export async function incrementSince(nodes: Nodes, since: CutContents): Promise<string> {
  const cut = await cutAt(nodes, 'n3', { since });
  const { changes = [] } = cut;
  if (isRefusal(changes)) return `${changes.code}: ${changes.detail}`;
  const difference = findDifference(since, changes, cut);
  if (difference !== undefined) throw new Error(difference.replaceAll(/\.+(?= as)/g, ''));
  const described = changes.map(
    ({ key, value, deleted }) =>
      String.fromCharCode(key[0]!) + (deleted ? ' deleted' : `=${Buffer.from(value).toString()}`),
  );
  return described.toSorted().join(' ');
}

export async function untilAsked(nodes: Nodes, kind: string): Promise<void> {
  nodes.asked.length = 0;
  const isAsked = await nodes.untilEvent(() => nodes.asked.some((line) => line.endsWith(kind)), 10_000);
  if (!isAsked) throw new Error(`no node sent ${kind}`);
}

/** x is written after the first leader was held, and then y before the second one is. */
export async function writeBetweenHolds(): Promise<string> {
  const nodes = await twoLeaders();
  nodes.network.clog(n(3), n(2), 400);
  const backup = startBackup(nodes, 'n3');
  await untilAsked(nodes, 'backup.hold');
  nodes.network.clog(n(3), n(2), 0);
  await nodes.run(20);
  await write(nodes, 'n1', put(keyIn(nodes, 1, 'x'), 'v'));
  await write(nodes, 'n2', put(keyIn(nodes, 2, 'y'), 'v'));
  return lettersOf(nodes, backup);
}

/** n1 is deposed without noticing while the holds are on their way. Its successor commits x, and then y follows. */
export async function writePastDeposedLeader(): Promise<string> {
  const nodes = await twoLeaders({ nodes: 5, settings: { raft: { quiesceTicks: 1 } } });
  await nodes.run(1000);
  for (const leader of [1, 2]) nodes.network.clog(n(5), n(leader), 2000);
  const backup = startBackup(nodes, 'n5', { pauseMs: 2000 });
  await untilAsked(nodes, 'backup.hold');
  // The election wakes n5, which would wake n1 too. Its link to n1 stays slow, so that this comes after the hold.
  nodes.network.clog(n(5), n(2), 0);
  for (const other of [n(2), n(3), n(4)]) {
    nodes.network.block(n(1), other, new Set([other]));
    nodes.network.block(other, n(1), new Set([other]));
  }
  await nodes.until(() => nodes.leaders().length === 2);
  await write(nodes, nodes.leaders()[1]!, put(keyIn(nodes, 1, 'x'), 'v'));
  await write(nodes, 'n2', put(keyIn(nodes, 2, 'y'), 'v'));
  return lettersOf(nodes, backup);
}
