/** What the nodes report about backups, on whole nodes in virtual time. */
import { expect, test } from 'vitest';
import { decodePosition, type Position } from '../../../src/api/backup/position.ts';
import { anonymous } from '../../../src/server/service/access.ts';
import type { BackupRequest } from '../../../src/server/service/backup/backup-service.ts';
import type { BackupCoordinator } from '../../../src/server/service/backup/coordinator.ts';
import { isRefusal } from '../../../src/server/service/refusal.ts';
import { started } from './backup-world.ts';
import { Nodes } from './world.ts';

const holdMs = 40_000;
const dayMs = 86_400_000;

/** Completes a download from n1. */
async function download(nodes: Nodes, options: Partial<BackupRequest> = {}): Promise<Position> {
  const request = { credentials: false, pauseMs: 200, deadlineAt: nodes.now() + 5000, isWanted: () => true };
  const { backups } = nodes.node('n1').services()!;
  const { outcome } = await nodes.done(started(nodes, 'n1', backups.start(anonymous, { ...request, ...options })));
  if (isRefusal(outcome)) throw new Error(outcome.detail);
  outcome.succeed();
  await nodes.done(started(nodes, 'n1', outcome.ended));
  await nodes.run(100);
  return decodePosition(outcome.header.position!)!;
}

function reported(nodes: Nodes, field: 'succeededAt' | 'storedAt' | 'isContinuousRequested'): unknown[] {
  return nodes.all.map((node) => (node.backups() as BackupCoordinator)[field]);
}

test('a continuous backup counts only once it has stored a point', async () => {
  const nodes = await Nodes.start();
  const since = await download(nodes, { holdMs, willConfirm: true });
  await download(nodes, { holdMs, since, willConfirm: true });
  expect(reported(nodes, 'succeededAt')).toEqual([0, 0, 0]);
  expect(reported(nodes, 'isContinuousRequested')).toEqual([true, false, false]);
  await download(nodes, { holdMs, since, isStored: true });
  expect(reported(nodes, 'succeededAt')).toEqual(Array(3).fill(since.takenAtMs));
  expect(reported(nodes, 'storedAt')).toEqual(Array(3).fill(since.takenAtMs));
});

test('a point from a clock that was ahead never looks current, and does not hide later points', async () => {
  const nodes = await Nodes.start();
  nodes.node('n1').clock.wallOffsetMs = dayMs;
  const ahead = await download(nodes, { holdMs });
  await download(nodes, { holdMs, since: ahead, isStored: true });
  nodes.node('n1').clock.wallOffsetMs = 0;
  const since = await download(nodes, { holdMs, since: ahead, isStored: true });
  expect(reported(nodes, 'storedAt')).toEqual([0, 0, 0]);
  await download(nodes, { holdMs, since, isStored: true });
  expect(reported(nodes, 'storedAt')).toEqual(Array(3).fill(since.takenAtMs));
});

test('a point keeps its time if it is reported to a node whose clock is behind', async () => {
  const nodes = await Nodes.start();
  const since = await download(nodes, { holdMs });
  nodes.node('n1').clock.wallOffsetMs = -dayMs;
  await download(nodes, { holdMs, since, isStored: true });
  expect(reported(nodes, 'storedAt')).toEqual([0, since.takenAtMs, since.takenAtMs]);
});

test('a backup from a node whose clock was ahead has the time of the other nodes', async () => {
  const nodes = await Nodes.start();
  nodes.node('n1').clock.wallOffsetMs = dayMs;
  const { takenAtMs } = await download(nodes);
  nodes.node('n1').clock.wallOffsetMs = 0;
  const withinSeconds: unknown = expect.closeTo(takenAtMs - dayMs, -4);
  expect(reported(nodes, 'succeededAt')).toEqual([0, withinSeconds, withinSeconds]);
  expect(reported(nodes, 'isContinuousRequested')).toEqual([false, false, false]);
});
