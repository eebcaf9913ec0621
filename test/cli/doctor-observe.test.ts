/** How `flotilla doctor` reads a node. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { observe } from '../../src/cli/doctor/observe.ts';
import { connect, type NodeStats, type StoreStatus } from '../../src/client/connect.ts';
import { ok, refusal, startStub } from '../client/support/stub-node.ts';

const late = { id: 'n1', reachable: false };
const complete = { id: 'n1', reachable: true, version: '0.9.0' };

/** The node gives these statistics in turn, and then repeats the last. */
async function observeNode(...readings: NodeStats[]) {
  const node = await startStub(({ url }) =>
    url.pathname === '/readyz' ? ok({ nodeId: 'n1', reasons: [] }) : refusal('forbidden'),
  );
  const store = connect(node.url);
  onTestFinished(async () => {
    await store.close();
    await node.close();
  });
  const nodes = [{ nodeId: 'n1', http: node.url, state: 'up' }];
  vi.spyOn(store, 'status').mockResolvedValue({ nodes, partitions: [] } as unknown as StoreStatus);
  vi.spyOn(store.cluster, 'stats').mockImplementation(() =>
    Promise.resolve(readings.length > 1 ? readings.splice(0, 1) : readings),
  );
  return { node, ...(await observe(store, { ca: undefined, timeoutMs: 30_000 })) };
}

it('asks again for statistics that came too late', async () => {
  expect((await observeNode(late, complete)).stats).toEqual([complete]);
});

it('gives up on a node that is always late', async () => {
  expect((await observeNode(late)).stats).toEqual([late]);
});

it('asks a proxy not to compress the readiness', async () => {
  const { node } = await observeNode(complete);
  expect(node.requests.find(({ url }) => url.pathname === '/readyz')?.headers['accept-encoding']).toBe('identity');
});
