/** Initial members that start without data, beside a cluster that has outgrown them. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { change, drain, restartEmpty, startGrown } from './grown-cluster.ts';

const initial = ['n1', 'n2', 'n3'];
const n1 = 'n1' as NodeId;

test.each([false, true])('all of them wait to rejoin through a later member (sockets: %s)', async (sockets) => {
  const nodes = await startGrown(['n4'], { sockets });
  expect(await restartEmpty(nodes, initial)).toEqual(['asks n2, n3, n4', 'asks n1, n3, n4', 'asks n1, n2, n4']);
});

test('a sole initial member outwaits the longest pause between two dials', async () => {
  const settings = { transport: { reconnectDelayMsMin: 5000, reconnectDelayMsMax: 5000 } };
  const nodes = await startGrown([], { nodes: 1, sockets: true, settings });
  nodes.addMachine('n2').start();
  await nodes.run(100);
  const node = { nodeId: 'n2' as NodeId, http: 'http://n2:1', peer: 'n2:1', labels: {}, weight: 1 };
  await change(nodes, 'n1', { type: 'add_node', node });
  await nodes.until(() => nodes.node('n2').admin() !== undefined);
  await nodes.run(10_000);
  expect(await restartEmpty(nodes, ['n1'], 100)).toEqual([expect.stringMatching(/^asks/)]);
});

test('one that is still a member keeps the drained ones from forming a cluster with it', async () => {
  const nodes = await startGrown(['n4', 'n5']);
  await drain(nodes, 'n4', ['n1', 'n2']);
  expect(await restartEmpty(nodes, initial)).toEqual(['waits', 'waits', 'asks n1, n2, n4, n5']);
});

test('a drained one forms a new cluster, although it is told of its removal', async () => {
  const settings = { placement: { mapPollMs: 50 } };
  const nodes = await startGrown(['n2'], { nodes: 1, sockets: true, settings });
  await drain(nodes, 'n2', ['n1']);
  expect(await restartEmpty(nodes, ['n1'])).toEqual(['a new cluster']);
});

test('one that may return is dialed, because it knows no member', async () => {
  const nodes = await startGrown(['n2'], { nodes: 1, sockets: true });
  await drain(nodes, 'n2', ['n1']);
  await change(nodes, 'n2', { type: 'readmit_node', nodeId: n1 });
  expect(await restartEmpty(nodes, ['n1'])).toEqual(['asks n2']);
  expect(nodes.node('n2').readings()).toMatchObject({ peers: [], brokenLinks: 0 });
});

test('a survivor does not blame the links to them', async () => {
  const nodes = await startGrown([], { sockets: true });
  await restartEmpty(nodes, ['n2', 'n3']);
  const admin = nodes.node('n1').admin()!;
  expect(admin.readiness().reasons.slice(1)).toEqual([
    'n2, n3 can be reached, but have no data or are still starting: run "flotilla doctor"',
  ]);
  expect(nodes.node('n1').readings()?.brokenLinks).toBe(0);
  const { outcome } = await nodes.done(nodes.node('n1').counted(admin.stats()));
  expect(outcome.map(({ noData }) => noData)).toEqual([undefined, true, true]);
});
