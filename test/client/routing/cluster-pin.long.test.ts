/** A store stays in one cluster, whatever takes over one of its addresses. */
import type { RequestListener } from 'node:http';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Caller } from '../../../src/client/calls/caller.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { expectProblem } from '../../server/http/expect-response.ts';
import { send } from '../../server/http/http-client.ts';
import { startFront, type Front } from '../../server/http/start-front.ts';
import { addressOf, nodeOf, otherId, ourId, relayTo, served } from '../support/reused-address.ts';
import { useFakeTimersInSteps } from '../support/stepped-clock.ts';
import { redirectRule, refusal } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

let ours: Front;
let other: Front;
beforeEach(async () => {
  [ours, other] = await Promise.all([nodeOf(ourId), nodeOf(otherId)]);
});
afterEach(closeAll);

const webServer: RequestListener = (_, response) => void response.writeHead(404).end('<html>');
const calls = Object.entries<(store: Store) => Promise<unknown>>({
  get: (store) => store.get('k'),
  set: (store) => store.set('k', 'v'),
  delete: (store) => store.delete('k'),
  batch: (store) => store.batch([{ op: 'put', key: 'k', value: 'v' }]),
  scan: (store) => store.scan()[Symbol.asyncIterator]().next(),
  status: (store) => store.status(),
  removeNode: (store) => store.cluster.removeNode('n3'),
  moveLeader: (store) => store.cluster.moveLeader(1, 'n1'),
});

it.each(calls)('%s is refused by another cluster behind a load balancer', async (_, call) => {
  const address = await addressOf(relayTo(ours));
  const store = storeOf(address.url, { failFast: true });
  await store.get('k');
  address.replace(relayTo(other), { keepConnections: true });
  const refused = call(store);
  await expect(refused).rejects.toMatchObject({ code: 'unreachable', outcome: 'not_applied' });
  await expect(refused).rejects.toThrow(`belongs to cluster ${otherId}`);
  expect(served(other)).toBe(0);
});

describe.each(['node', 'web server'])('with a foreign %s', (kind) => {
  const foreign = (): RequestListener => (kind === 'node' ? relayTo(other) : webServer);
  const withoutChecks = (paths: string[]) => paths.filter((path) => path !== '/livez' && path !== '/v1/cluster');

  it('calls leave an address that was taken over', async () => {
    const [first, second] = [await addressOf(relayTo(ours)), await addressOf(relayTo(ours))];
    const store = storeOf([first.url, second.url]);
    await store.get('k');
    first.replace(foreign());
    for (const [, call] of calls) await call(store);
    expect(withoutChecks(first.paths)).toEqual([]);
  });

  it('a watch skips an address that was taken over', async () => {
    const [first, second] = [await addressOf(relayTo(ours)), await addressOf(relayTo(ours))];
    const store = storeOf([first.url, second.url]);
    await store.get('k');
    first.replace(foreign());
    for (let count = 1; count <= 2; count += 1) {
      const events = store.watch({ bookmarks: true })[Symbol.asyncIterator]();
      const next = events.next();
      await expect.poll(() => ours.node.watches.length).toBe(count);
      ours.node.watches.at(-1)!.sink.bookmark('ours');
      expect((await next).value).toMatchObject({ cursor: 'ours' });
      await events.return?.();
    }
    expect(withoutChecks(first.paths)).toEqual([]);
  });

  it('the first call does not follow a redirect out of the cluster', async () => {
    const leader = await addressOf(foreign());
    const { status, headers, body } = refusal('not_leader', { Location: `${leader.url}/v1/kv/k` });
    const redirects = redirectRule();
    const follower = await addressOf((request, response) => {
      if (request.method === 'PUT' && redirects(request.headers)) response.writeHead(status, headers).end(body);
      else relayTo(ours)(request, response);
    });
    await storeOf(follower.url).set('k', 'v');
    expect(withoutChecks(leader.paths)).toEqual([]);
    expect(served(ours)).toBe(1);
  });

  it('concurrent first calls go to the cluster of most configured addresses', async () => {
    const addresses = await Promise.all([foreign(), relayTo(ours), relayTo(ours)].map(addressOf));
    const store = storeOf(addresses.map(({ url }) => url));
    await Promise.all(calls.slice(0, 5).map(([, call]) => call(store)));
    expect(served(other)).toBe(0);
  });
});

it('the clusterId option protects the first call to a single node', async () => {
  const { url } = await addressOf(relayTo(other));
  await expect(storeOf(url, { clusterId: ourId, failFast: true }).set('k', 'v')).rejects.toThrow(otherId);
  expect(served(other)).toBe(0);
  expect(() => storeOf(url, { clusterId: 'production' })).toThrow('32 hexadecimal digits');
});

it('identifies a node behind a proxy that does not pass /livez on', async () => {
  const { url } = await addressOf((incoming, outgoing) =>
    (incoming.url === '/livez' ? webServer : relayTo(other))(incoming, outgoing),
  );
  await expect(storeOf(url, { clusterId: ourId, failFast: true }).set('k', 'v')).rejects.toThrow(otherId);
  expect(served(other)).toBe(0);
});

it('uses an address again once the cluster has it back', async () => {
  const address = await addressOf(relayTo(ours));
  const store = storeOf(address.url, { failFast: true, connectionsPerNode: 1 });
  await store.set('k', 'v');
  address.replace(relayTo(other));
  await expect(store.get('k')).rejects.toThrow(otherId);
  address.replace(relayTo(ours));
  expect((await store.get('k'))?.text()).toBe('v');
});

it('checks an address once for all its connections', async () => {
  const address = await addressOf(relayTo(ours));
  const store = storeOf(address.url);
  for (const length of [3, 12]) await Promise.all(Array.from({ length }, () => store.get('k')));
  expect(address.paths.filter((path) => path !== '/v1/kv/k')).toEqual(['/livez']);
});

/** Like a proxy without keep-alive. */
function closingRelayTo(front: Front): RequestListener {
  return (request, response) => {
    request.headers.connection = 'close';
    relayTo(front)(request, response);
  };
}

it('checks a proxy that closes each connection once, and again after a failure', async () => {
  const proxy = await addressOf(closingRelayTo(ours));
  const store = storeOf(proxy.url, { failFast: true });
  for (let count = 0; count < 5; count += 1) await store.get('k');
  expect(proxy.paths.filter((path) => path === '/livez')).toHaveLength(1);
  proxy.replace(closingRelayTo(other));
  for (let count = 0; count < 2; count += 1) await expect(store.get('k')).rejects.toThrow(otherId);
  expect([proxy.paths, served(other)]).toEqual([['/v1/kv/k', '/livez'], 0]);
});

it('checks an address again if it closes a connection that it had kept open, as a stopping node does', async () => {
  const address = await addressOf(relayTo(ours));
  const store = storeOf(address.url, { failFast: true });
  await store.status();
  address.replace(closingRelayTo(ours), { keepConnections: true });
  await store.status();
  address.replace(relayTo(other));
  await expect(store.status()).rejects.toThrow(otherId);
  expect(address.paths).toEqual(['/livez']);
});

it.each([
  { timeoutMs: 30_000, delayMs: 4000 },
  { timeoutMs: undefined, delayMs: 2400 },
])('a majority that takes $delayMs ms is still the majority', async ({ timeoutMs, delayMs }) => {
  useFakeTimersInSteps();
  const awake = new Promise((resolve) => setTimeout(resolve, delayMs));
  const slow: RequestListener = (request, response) => void awake.then(() => relayTo(ours)(request, response));
  const addresses = await Promise.all([relayTo(other), slow, slow].map(addressOf));
  const store = connect(
    addresses.map(({ url }) => url),
    timeoutMs === undefined ? {} : { timeoutMs },
  );
  toClose.push(store);
  await store.set('k', 'v');
  expect([served(ours), served(other)]).toEqual([1, 0]);
});

it.each([0, 2])('the first call succeeds if of three addresses only number %i responds', async (position) => {
  useFakeTimersInSteps();
  const listeners = [0, 1, 2].map((at) => (at === position ? relayTo(ours) : () => undefined));
  const store = connect((await Promise.all(listeners.map(addressOf))).map(({ url }) => url));
  toClose.push(store);
  await store.set('k', 'v');
  expect(served(ours)).toBe(1);
});

it('does not take the results of a shared request from another cluster', async () => {
  const address = await addressOf(relayTo(ours));
  const caller = new Caller({ servers: [address.url], connectionsPerNode: 4, failFast: true });
  toClose.push({ close: async () => caller.close() });
  await caller.call({ method: 'GET', path: '/v1/cluster', timeoutMs: 30_000 });
  const headers = { 'Flotilla-Node': 'n1', 'Flotilla-Cluster': otherId };
  address.replace((_, response) => void response.writeHead(200, headers).end('{}\n'), { keepConnections: true });
  const lines: string[] = [];
  const times = { timeoutMs: 30_000, deadlineAtMs: Infinity };
  const request = { path: '/v1/batches', body: Buffer.from('{}'), onLine: (line: string) => lines.push(line) };
  expect([await caller.attempt(address.url, { ...request, ...times }), lines]).toEqual([{ mayApply: true }, []]);
  expect(address.paths).toContain('/v1/batches');
});

it('pins the cluster through a proxy that exposes only keys', async () => {
  let backend = ours;
  const proxy = await addressOf((request, response) =>
    (request.url!.startsWith('/v1/kv/') ? relayTo(backend) : webServer)(request, response),
  );
  const store = storeOf(proxy.url, { failFast: true });
  await store.set('k', 'v');
  backend = other;
  await expect(store.set('k', 'v')).rejects.toThrow(otherId);
  expect(served(other)).toBe(0);
});

it('does not send a write to an address that never identifies itself', async () => {
  const frozen = await addressOf(() => undefined);
  const write = storeOf(frozen.url, { timeoutMs: 50 }).set('k', 'v');
  await expect(write).rejects.toMatchObject({ code: 'deadline_exceeded', outcome: 'not_applied' });
  expect(frozen.paths).not.toContain('/v1/kv/k');
});

it.each([true, false])('a node serves a pinned request only as a member (fast path: %s)', async (fastPath) => {
  const front = await startFront({ limits: { fastPath } });
  toClose.push(front);
  const put = () =>
    send(front.baseUrl, {
      method: 'PUT',
      path: '/v1/kv/k',
      headers: { 'Flotilla-Cluster': ourId, Connection: 'keep-alive' },
    });
  front.node.clusterId = () => undefined;
  expectProblem(await put(), 'no_leader');
  front.node.clusterId = () => otherId;
  expectProblem(await put(), 'wrong_cluster');
  expect(served(front)).toBe(0);
  front.node.clusterId = () => ourId;
  expect(await put()).toMatchObject({ status: 201, headers: { 'flotilla-cluster': ourId } });
});
