/** A store among scripted nodes at several distances, on virtual time. */
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { binaryPageType } from '../../../src/api/binary-page.ts';
import { connect, type ConnectOptions, type Store } from '../../../src/client/connect.ts';
import { Connection } from '../../../src/client/connection.ts';
import { WatchPlacement } from '../../../src/client/watch/placement.ts';
import { emptyPage, ok, refusal, written, type StubResponse } from '../support/stub-node.ts';
import { serveVirtually, settled, useFakeTimersFromZero } from '../support/virtual-network.ts';

beforeEach(useFakeTimersFromZero);

/** Node 0 leads the only partition, and nodes 1 and 2 follow. */
function start(roundTripsMs: number[], { given, ...options }: ConnectOptions & { given?: number[] } = {}) {
  const nodes = roundTripsMs.map((ms, at) => {
    return { ms, nodeId: `n${at}`, http: `http://127.0.0.1:${at + 1}`, clusterId: 'a'.repeat(32), state: 'up' };
  });
  const cutOff = new Set<number>();
  const respond = (at: number, path: string, text: string): StubResponse => {
    if (path === '/livez') return ok({});
    if (cutOff.has(at)) {
      const error: unknown = JSON.parse(refusal('no_leader').body!);
      return path === '/v1/batch' ? ok({ results: [{ status: 503, error }] }) : refusal('no_leader');
    }
    if (path === '/v1/cluster') return ok({ nodes });
    if (path === '/v1/cluster/partitions')
      return ok([{ id: 1, range: [0], leader: 'n0', term: 3, replicas: nodes.slice(0, 3) }]);
    if (path === '/v1/sessions') return ok({ id: '0'.repeat(32), ttlMs: 1e9 });
    const results = [{ status: 200, value: '' }];
    if (path === '/v1/batches')
      return { ...ok({}), body: `${JSON.stringify({ batch: 0, results: [...results, ...results] })}\n` };
    if (text.includes(binaryPageType)) return emptyPage;
    if (path !== '/v1/kv/k') return ok({ count: 0, deleted: 0, results, id: '1-7', ttlMs: 1000 });
    if (at === 0) return written;
    if (text.includes('Flotilla-Route: forward')) return ok({}, { 'Flotilla-Leader': 'n0' });
    return refusal('not_leader', { Location: nodes[0]!.http + path });
  };
  const requests = serveVirtually(({ at, path, text }) => {
    const waitMs = cutOff.has(at) && path.startsWith('/v1/') ? 1900 : 0;
    return { ...respond(at, path, text), clusterId: nodes[at]!.clusterId, afterMs: nodes[at]!.ms + waitMs };
  });
  const urls = nodes.filter((_, at) => given?.includes(at) ?? true).map(({ http }) => http);
  const store = connect(urls, options);
  onTestFinished(() => store.close());
  /** The nodes that receive `times` calls. */
  const nodesOf = async (call: (store: Store) => Promise<unknown>, times = 6) => {
    const before = requests.length;
    for (let count = 0; count < times; count += 1) await settled(call(store));
    const calls = requests.slice(before).filter(({ path }) => /^\/v1\/(?!cluster|sessions)/.test(path));
    return [...new Set(calls.map(({ at }) => at))].toSorted((one, other) => one - other);
  };
  const probes = () => requests.filter(({ path }) => path === '/livez');
  return { nodes, urls, cutOff, requests, nodesOf, probes };
}

const get = (store: Store) => store.get('k');
const staleGet = (store: Store) => store.get('k', { consistency: 'stale' });
const list = (store: Store) => store.page({ prefix: 'k' });
const batch = (store: Store) => store.batch([{ op: 'get', key: 'k' }]);

describe('a new store', () => {
  it.each([[[80, 1, 1]], [[1, 80, 1]], [[1, 1, 80]]])('never waits for the far one of %j', async (roundTripsMs) => {
    expect(await start(roundTripsMs).nodesOf(staleGet)).toHaveLength(2);
    expect(Date.now()).toBeLessThan(40);
  });

  it('moves concurrent first calls away from a far node', async () => {
    expect(await start([1, 1, 80]).nodesOf((store) => Promise.all([store, store, store].map(staleGet)), 1)).toEqual([
      0, 1,
    ]);
  });

  it('needs only one near address if it knows the cluster id', async () => {
    expect(await start([80, 80, 1], { clusterId: 'a'.repeat(32) }).nodesOf(staleGet)).toEqual([2]);
    expect(Date.now()).toBeLessThan(40);
  });

  it.each([[[80, 1]], [[80, 1, 80]]])('does not pin another cluster for being near, among %j', async (roundTripsMs) => {
    const { nodes, nodesOf } = start(roundTripsMs);
    nodes[1]!.clusterId = 'b'.repeat(32);
    expect(await nodesOf(staleGet)).not.toContain(1);
  });

  it('finds near members from a far address, and contacts none that may not have its token', async () => {
    const { nodes, nodesOf, requests } = start([80, 1, 1, 1], { given: [0], token: 'flt_secret' });
    nodes[3]!.state = 'joining';
    await nodesOf(staleGet, 10);
    expect(await nodesOf(staleGet)).toEqual([1, 2]);
    expect(requests.filter(({ at }) => at === 3)).toEqual([]);
  });
});

describe('with a far leader', () => {
  it('gets go through a near follower, other reads through near nodes, and writes to the leader', async () => {
    const { nodesOf } = start([80, 80, 1, 1]);
    await nodesOf(get, 20);
    expect(await nodesOf(get)).toEqual([2]);
    expect(await nodesOf((store) => store.getMany(['k', 'k'], { atomic: false }))).toEqual([2]);
    expect(await nodesOf((store) => store.page({ prefix: '{tag}' }))).toEqual([2]);
    for (const call of [list, batch, (store: Store) => store.leases.grant()])
      expect(await nodesOf(call)).toEqual([2, 3]);
    expect(await nodesOf((store) => store.set('k', 'v'))).toEqual([0]);
    expect(await nodesOf((store) => store.deletePrefix('k'))).toEqual([0]);
    expect(await nodesOf((store) => store.get('k', { fallback: 'stale' }))).toEqual([0]);
  });

  it('a watch starts at a near node, and stays there', async () => {
    const { urls } = start([80, 80, 1]);
    const { caller } = new Connection({ servers: urls, connectionsPerNode: 8, failFast: false, timeoutMs: undefined });
    onTestFinished(() => caller.close());
    const bytes = Buffer.from('k');
    for (let count = 0; count < 10; count += 1)
      await settled(caller.call({ method: 'GET', path: '/v1/kv/k', key: bytes, timeoutMs: 5000 }));
    const placement = new WatchPlacement(caller.routing, caller.nodes);
    expect(placement.choose({ type: 'key', bytes }, new Set()).node).toBe(urls[2]);
    expect(placement.destination(urls[2]!, 'n0')).toBeUndefined();
  });

  it.each(Object.entries({ get, list, batch }))('%s leaves a zone that is cut off, and returns', async (_, call) => {
    const { nodesOf, cutOff } = start([80, 80, 1, 1, 1, 1]);
    await nodesOf(get, 20);
    for (const at of [2, 3, 4, 5]) cutOff.add(at);
    await nodesOf(call, 1);
    expect(await nodesOf(call, 30)).toEqual([0]);
    cutOff.clear();
    await nodesOf(call, 60);
    expect(await nodesOf(call)).not.toContain(0);
  });
});

describe('probes', () => {
  it('bring back a node that was busy', async () => {
    const { nodes, nodesOf } = start([1, 1, 50]);
    expect(await nodesOf(staleGet, 60)).toEqual([0, 1]);
    nodes[2]!.ms = 1;
    await vi.advanceTimersByTimeAsync(5000);
    expect(await nodesOf(staleGet)).toEqual([0, 1, 2]);
  });

  it('find a small difference after a while', async () => {
    const { nodesOf } = start([1, 1, 10]);
    await nodesOf(staleGet, 200);
    expect(await nodesOf(staleGet)).toEqual([0, 1]);
  });

  it('that measure a node carry no token', async () => {
    const { nodesOf, probes } = start([1, 1, 50], { token: 'flt_secret' });
    await nodesOf(staleGet, 60);
    const before = probes().length;
    await vi.advanceTimersByTimeAsync(5000);
    await nodesOf(staleGet);
    const measuring = probes().slice(before);
    expect(measuring).not.toEqual([]);
    expect(measuring.filter(({ text }) => text.includes('flt_secret'))).toEqual([]);
  });

  it('that measure a node do not replace its identity check', async () => {
    const { nodes, nodesOf, cutOff } = start([1, 1, 50]);
    await nodesOf(staleGet, 60);
    nodes[2]!.clusterId = 'b'.repeat(32);
    await vi.advanceTimersByTimeAsync(5000);
    await nodesOf(staleGet, 60);
    cutOff.add(0).add(1);
    expect(await nodesOf((store) => staleGet(store).catch(() => undefined), 1)).toEqual([0, 1]);
  });

  it('are not sent among near nodes', async () => {
    const { nodesOf, probes } = start([1, 1, 1]);
    await nodesOf(staleGet);
    const identityChecks = probes().length;
    await vi.advanceTimersByTimeAsync(60_000);
    expect(await nodesOf(get, 50)).toEqual([0]);
    expect(probes()).toHaveLength(identityChecks);
  });

  it('stay few with 81 nodes, and stop while the store is idle', async () => {
    const { nodesOf, probes, requests } = start(Array.from({ length: 81 }, () => 80));
    await nodesOf(get, 80);
    expect(probes().length).toBeLessThanOrEqual(2 * 81 + 64 + 80 / 8);
    requests.length = 0;
    await vi.advanceTimersByTimeAsync(3_600_000);
    // Only the checks of the members go on.
    expect(requests.filter(({ path }) => path !== '/readyz' && !path.startsWith('/v1/cluster'))).toEqual([]);
  });
});
