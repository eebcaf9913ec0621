/** A store that has seen a node's removal, on virtual time. The node is about to stop, and would lose a response. */
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { ok, type StubResponse } from '../support/stub-node.ts';
import { serveVirtually, settled, useFakeTimersFromZero } from '../support/virtual-network.ts';

beforeEach(useFakeTimersFromZero);

const urlOf = (at: number): string => `http://127.0.0.1:${at + 1}`;
const nodeAt = (at: number, state = 'up', nodeId = `n${at}`) => ({ nodeId, http: urlOf(at), state });

/** The store uses all three nodes when the member list changes to `later`. Returns those that then get changes. */
async function receiversOfChanges(given: readonly number[], later: readonly object[]): Promise<number[]> {
  let nodes: readonly object[] = [nodeAt(0), nodeAt(1), nodeAt(2)];
  const respond = (path: string): StubResponse => {
    if (path === '/v1/cluster') return ok({ nodes });
    if (path === '/v1/cluster/partitions') return ok([{ id: 1, range: [0], leader: null, term: 3 }]);
    return ok({ plan: {} }, { 'Flotilla-Members': 'unchanged' });
  };
  const requests = serveVirtually(({ path }) => ({ ...respond(path), clusterId: 'a'.repeat(32), afterMs: 1 }));
  const store = connect(given.map(urlOf));
  onTestFinished(() => store.close());
  const receivers = async (): Promise<number[]> => {
    requests.length = 0;
    for (let calls = 0; calls < 6; calls += 1) await settled(store.cluster.readmitNode('n2'));
    return [...new Set(requests.filter(({ path }) => path.endsWith('/readmit')).map(({ at }) => at))].sort();
  };
  await receivers();
  await vi.advanceTimersByTimeAsync(2000);
  expect(await receivers()).toEqual([0, 1, 2]);
  nodes = later;
  await settled(store.status());
  return receivers();
}

it.each([[[0]], [[0, 1, 2]]])(
  'given the nodes %j, sends nothing to one that its status showed as removed',
  async (given) => {
    expect(await receiversOfChanges(given, [nodeAt(0), nodeAt(1), nodeAt(2, 'removed')])).toEqual([0, 1]);
  },
);

it('keeps using an address that a member has taken over from a removed node', async () => {
  const later = [nodeAt(0), nodeAt(1), nodeAt(2, 'removed'), nodeAt(2, 'up', 'n3')];
  expect(await receiversOfChanges([0], later)).toEqual([0, 1, 2]);
});
