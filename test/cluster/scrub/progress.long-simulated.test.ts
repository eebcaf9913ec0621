/** Scrubs end on whole nodes in virtual time, whatever their size and the lasting faults, or are reported as overdue. */
import { describe, expect, test } from 'vitest';
import type { ScrubConfig } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from '../../server/node/clients.ts';
import { goodDisk } from '../../server/node/quality.ts';
import { Nodes, p1 } from '../../server/node/world.ts';

const scrub = {
  everyMs: 20_000,
  bytesPerSecondMax: 2048,
  pieceBytes: 256,
  retryMs: 200,
  askEveryMs: 100,
  trapTimeoutMs: 500,
  askTimeoutMs: 300,
  silenceMs: 1000,
};
/** Reading the partition's 100 keys takes several slices of a minute each. */
const slow = { bytesPerSecondMax: 64, askEveryMs: 1000, silenceMs: 15_000 };
/** The last of the keys. */
const lastKey = 'key-99';

async function start(settings: Partial<ScrubConfig> = {}): Promise<Nodes> {
  const nodes = await Nodes.start({ settings: { scrub: { ...scrub, ...settings } } });
  await new Clients(nodes, new Random(1, 'clients')).write(100);
  await nodes.run(500);
  for (const { nodeId } of nodes.all) await nodes.restart(nodeId);
  await nodes.lead('n1');
  return nodes;
}

/** Runs `disturb` every 90 seconds, until the condition holds. */
async function until(nodes: Nodes, isSo: () => boolean, disturb?: (step: number) => Promise<unknown>): Promise<void> {
  for (let step = 0; step < 10 && !isSo(); step += 1) {
    await disturb?.(step);
    await nodes.untilEvent(isSo, 90_000);
  }
  expect(isSo()).toBe(true);
}

const isFound = (nodes: Nodes) => (): boolean => nodes.differing.length > 0;
const isScrubbed = (nodes: Nodes, name: string) => (): boolean => nodes.node(name).readings()?.scrubs.unscrubbed === 0;
const overdue = (nodes: Nodes, name: string) =>
  nodes
    .node(name)
    .readings()
    ?.scrubs.overdue.find(({ partition }) => partition === p1);
const inTurn = (step: number): string => `n${(step % 3) + 1}`;

describe('a scrub of several slices', () => {
  test.each(['n1', 'n3'])('finds a value that %s has lost', async (name) => {
    const nodes = await start(slow);
    nodes.rot(name, lastKey, () => undefined);
    await until(nodes, isFound(nodes));
    expect(nodes.differing.map(({ nodeId }) => nodeId)).toEqual([name]);
  });

  test('ends although the leader changes all the time', async () => {
    const nodes = await start(slow);
    nodes.rot('n3', lastKey, () => undefined);
    await until(nodes, isFound(nodes), (step) => nodes.lead(inTurn(step)));
  });

  test('ends although the nodes restart in turn all the time', async () => {
    const nodes = await start(slow);
    await until(nodes, isScrubbed(nodes, 'n1'), (step) => nodes.restart(inTurn(step)));
  });
});

describe('a scrub ends', () => {
  test.each<[string, (nodes: Nodes) => unknown]>([
    ['is down', (nodes) => nodes.node('n3').kill()],
    ['is frozen', (nodes) => nodes.node('n3').pause()],
    ['hears nothing from the leader', (nodes) => nodes.network.block('n1' as NodeId, 'n3' as NodeId, new Set())],
    ['has a disk that hangs', (nodes) => nodes.hung.add('n3')],
  ])('while a replica %s', async (_what, harm) => {
    const nodes = await start({ bytesPerSecondMax: 65_536 });
    harm(nodes);
    new Clients(nodes, new Random(2, 'clients')).start();
    await until(nodes, isScrubbed(nodes, 'n1'));
  });

  test('under writes on disks whose syncs together outlast trapTimeoutMs', async () => {
    const nodes = await start({ bytesPerSecondMax: 65_536, everyMs: 100_000 });
    nodes.usualDisk = { ...goodDisk, fsyncMsMin: 300, fsyncMsMax: 300 };
    new Clients(nodes, new Random(2, 'clients')).start();
    await until(nodes, isScrubbed(nodes, 'n1'));
  });
});

describe('a scrub is overdue', () => {
  const everyMs = 3000;
  const allowedMs = 2 * (everyMs + scrub.retryMs);

  test('on no node while scrubs end, although nodes restart and leaders change', async () => {
    const nodes = await start({ everyMs, bytesPerSecondMax: 65_536 });
    for (let step = 0; step < 12; step += 1) {
      await (step % 2 === 0 ? nodes.restart(inTurn(step)) : nodes.lead(inTurn(step)));
      const isAlarmed = (): boolean => nodes.all.some(({ nodeId }) => overdue(nodes, nodeId) !== undefined);
      expect(await nodes.untilEvent(isAlarmed, 1500)).toBe(false);
    }
  });

  test('if it is too slow, and a rolling restart does not hide that', async () => {
    const nodes = await start({ ...slow, everyMs });
    await until(nodes, () => overdue(nodes, 'n2')?.cause === 'slow');
    for (const { nodeId } of nodes.all) {
      await nodes.restart(nodeId);
      await nodes.until(() => overdue(nodes, nodeId) !== undefined, 1000);
    }
  });

  test('on a replica that is always left out, and on no other', async () => {
    const nodes = await start({ everyMs, bytesPerSecondMax: 65_536 });
    nodes.hung.add('n3');
    new Clients(nodes, new Random(2, 'clients')).start();
    await nodes.run(2 * allowedMs);
    expect(overdue(nodes, 'n3')).toMatchObject({ cause: 'left_out', detail: expect.any(String) as unknown });
    expect([overdue(nodes, 'n1'), overdue(nodes, 'n2')]).toEqual([undefined, undefined]);
  });
});
