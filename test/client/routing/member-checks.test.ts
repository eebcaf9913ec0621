/** A store among scripted nodes that are replaced, on virtual time. */
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type ConnectOptions, type Store } from '../../../src/client/connect.ts';
import { ok, refusal, written, type StubResponse } from '../support/stub-node.ts';
import { serveVirtually, settled, useFakeTimersFromZero } from '../support/virtual-network.ts';

beforeEach(useFakeTimersFromZero);

const urlOf = (at: number): string => `http://127.0.0.1:${at + 1}`;
const firstMembers = [0, 1, 2];

/** A node that is cut off keeps the first list. Any other that is not a member responds like a removed one. */
function start(given: readonly number[], options: ConnectOptions = {}) {
  const cluster = { members: firstMembers, cutOff: -1, foreign: -1, hasDigests: true, refusesList: false };
  const respond = (at: number, path: string): StubResponse => {
    const members = at === cluster.cutOff ? firstMembers : cluster.members;
    if (!members.includes(at)) return path === '/livez' ? ok({}) : refusal('no_leader');
    const digest = cluster.hasDigests ? { 'Flotilla-Members': members.join() } : {};
    const nodes = members.map((member) => ({ nodeId: `n${member}`, http: urlOf(member), state: 'up' }));
    if (path === '/livez') return ok({}, digest);
    if (path === '/v1/cluster') return cluster.refusesList ? refusal('unauthenticated') : ok({ nodes }, digest);
    if (path === '/v1/cluster/partitions') return ok([{ id: 1, range: [0], leader: null, term: 3 }]);
    if (path === '/readyz') return at === cluster.cutOff ? refusal('no_leader', digest) : ok({}, digest);
    if (path !== '/v1/batch') return at === cluster.cutOff ? refusal('no_leader') : written;
    const error: unknown = JSON.parse(refusal('no_leader').body!);
    return ok({ results: [at === cluster.cutOff ? { status: 503, error } : { status: 200, value: '' }] });
  };
  const requests = serveVirtually(({ at, path }) => {
    if (at !== cluster.foreign) return { ...respond(at, path), clusterId: 'a'.repeat(32), afterMs: 1 };
    return { ...ok({ nodes: [] }, { 'Flotilla-Members': 'others' }), clusterId: 'b'.repeat(32), afterMs: 1 };
  });
  const store = connect(given.map(urlOf), options);
  onTestFinished(() => store.close());
  const replaceAll = async (pauseMs: number): Promise<void> => {
    for (const next of [3, 4, 5]) {
      cluster.members = [...cluster.members.slice(1), next];
      await vi.advanceTimersByTimeAsync(pauseMs);
    }
  };
  const count = (wanted: string): number => requests.filter(({ path }) => path === wanted).length;
  return { cluster, store, requests, replaceAll, count };
}

const write = (store: Store): Promise<unknown> => settled(store.set('k', 'v'));

it.each([[[0]], [[0, 1, 2]]])('an idle store that was given the nodes %j outlasts their replacement', async (given) => {
  const { store, replaceAll } = start(given);
  await write(store);
  await vi.advanceTimersByTimeAsync(2000);
  await replaceAll(6000);
  await expect(write(store)).resolves.toMatchObject({ revision: 7 });
});

it('a node that is cut off does not hide the new members', async () => {
  const { cluster, store, replaceAll } = start([0]);
  await write(store);
  await vi.advanceTimersByTimeAsync(2000);
  cluster.cutOff = 0;
  await replaceAll(6000);
  await expect(write(store)).resolves.toMatchObject({ revision: 7 });
});

it('an address that another cluster has taken over does not hide the new members', async () => {
  const { cluster, store, replaceAll } = start([0]);
  await write(store);
  await vi.advanceTimersByTimeAsync(2000);
  cluster.foreign = 0;
  await replaceAll(6000);
  await expect(write(store)).resolves.toMatchObject({ revision: 7 });
});

it('a check carries no token, and an address must identify itself before the list is loaded from it', async () => {
  const { cluster, store, requests, count } = start([0], { token: 'flt_secret' });
  await write(store);
  await vi.advanceTimersByTimeAsync(2000);
  requests.length = 0;
  cluster.members = [1, 2, 3];
  await vi.advanceTimersByTimeAsync(6000);
  expect(count('/readyz')).toBeGreaterThan(0);
  const checks = requests.filter(({ path }) => path === '/readyz');
  expect(checks.filter(({ text }) => text.includes('flt_secret'))).toEqual([]);
  const { at } = checks.at(-1)!;
  const paths = requests.filter((request) => request.at === at).map(({ path }) => path);
  expect(paths.slice(0, 3)).toEqual(['/readyz', '/livez', '/v1/cluster']);
});

it('a store that was given only a node that is cut off finds the others', async () => {
  const { cluster, store } = start([0]);
  cluster.cutOff = 0;
  await expect(write(store)).resolves.toMatchObject({ revision: 7 });
});

it('while the members stay, a store loads the list once and asks one node, until it is closed', async () => {
  const { store, requests, count } = start(firstMembers);
  await write(store);
  requests.length = 0;
  await vi.advanceTimersByTimeAsync(60_000);
  expect([count('/v1/cluster'), new Set(requests.map(({ at }) => at)).size]).toEqual([1, 1]);
  expect(count('/readyz')).toBeLessThan(18);
  await store.close();
  requests.length = 0;
  await vi.advanceTimersByTimeAsync(60_000);
  expect(requests).toEqual([]);
});

it('a store that is refused the list asks less and less often', async () => {
  const { cluster, store, count } = start([0]);
  cluster.refusesList = true;
  await write(store);
  await vi.advanceTimersByTimeAsync(600_000);
  expect(count('/v1/cluster')).toBeLessThan(10);
});

it('batches avoid a node that is cut off, and return once it is ready', async () => {
  const { cluster, store, requests } = start(firstMembers);
  const nodesOfBatches = async (): Promise<number[]> => {
    requests.length = 0;
    for (let count = 0; count < 12; count += 1) {
      await settled(store.batch([{ op: 'get', key: 'k' }]));
      await vi.advanceTimersByTimeAsync(1000);
    }
    return requests.filter(({ path }) => path === '/v1/batch').map(({ at }) => at);
  };
  await nodesOfBatches();
  cluster.cutOff = 1;
  expect((await nodesOfBatches()).filter((at) => at === 1)).toHaveLength(1);
  cluster.cutOff = -1;
  expect(await nodesOfBatches()).toContain(1);
});
