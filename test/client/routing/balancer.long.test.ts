/** A TCP balancer is the only address that works, because a firewall drops the packets to the advertised ones. */
import { connect as dial, createServer, type AddressInfo, type Socket } from 'node:net';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type ConnectOptions, type Store } from '../../../src/client/connect.ts';
import { ClusterPin } from '../../../src/client/routing/cluster-pin.ts';
import { Nodes } from '../../../src/client/routing/nodes.ts';
import { run } from '../../cli/program.ts';
import { all } from '../support/intercepted.ts';
import { backedUp, bookmark, ok, refusal, startStub, watched, written, type Script } from '../support/stub-node.ts';

async function listen(accept: (socket: Socket) => void) {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => undefined));
    accept(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const close = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(close);
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, sockets, close };
}

function serving(advertised: readonly string[]): Script {
  const nodes = advertised.map((http, at) => ({ nodeId: `n${at}`, http, state: 'up' }));
  const result = { status: 200, value: 'v', revision: 7, etag: '"1-7"', ttlMs: 3000 };
  const bodies: Record<string, unknown> = {
    '/v1/cluster': { nodes },
    '/v1/cluster/partitions': [{ id: 1, range: [0], leader: null, term: 3 }],
    '/v1/batch': { results: [result] },
    '/v1/count': { count: 1 },
    '/v1/leases': { id: '1-1', ttlMs: 3000 },
    '/v1/leases/keepalive': { results: [result] },
    '/v1/locks/a': { granted: true, token: 7, key: 'a' },
  };
  return ({ url: { pathname } }) => {
    if (pathname === '/v1/watch') return watched([bookmark('c')]);
    if (pathname === '/v1/backup') return backedUp;
    return pathname in bodies ? ok(bodies[pathname]) : written;
  };
}

/** The store has learnt the advertised addresses, and has never used them. */
async function start(advertised: readonly string[], options: ConnectOptions = {}) {
  const serve = serving(advertised);
  const script: { override?: ((...words: Parameters<Script>) => ReturnType<Script> | false) | undefined } = {};
  const node = await startStub((request, count) => {
    const response = script.override === undefined ? false : script.override(request, count);
    return response === false ? serve(request, count) : response;
  });
  const state = { isFrozen: false };
  const balancer = await listen((near) => {
    if (state.isFrozen) return;
    const far = dial(Number(new URL(node.url).port), '127.0.0.1').on('error', () => undefined);
    near.pipe(far).pipe(near);
  });
  const learnt = vi.spyOn(Nodes.prototype, 'replaceLearned');
  const spies = [vi.spyOn(ClusterPin.prototype, 'send'), vi.spyOn(ClusterPin.prototype, 'openLines')];
  const store = connect(balancer.url, { timeoutMs: 30_000, ...options });
  onTestFinished(async () => {
    await store.close();
    await node.close();
    vi.restoreAllMocks();
  });
  await store.watchCursor();
  await expect.poll(() => learnt.mock.calls.length).toBeGreaterThan(0);
  const silence = (): void => balancer.sockets.forEach((socket) => socket.unpipe());
  const freeze = (): void => {
    state.isFrozen = true;
    silence();
  };
  /** The addresses of the requests other than probes. */
  const addressed = (): string[] => {
    const requests = spies.flatMap((spy) => spy.mock.calls.map(([request]) => request));
    return [...new Set(requests.filter(({ path }) => path !== '/livez').map((request) => request.node))];
  };
  return { store, node, balancer, script, silence, freeze, addressed };
}

async function startBehindFirewall(options?: ConnectOptions) {
  const firewalled = await Promise.all([0, 1, 2].map(() => listen(() => undefined)));
  const urls = firewalled.map(({ url }) => url);
  return { ...(await start(urls, options)), firewalled };
}

const calls: Record<string, (store: Store) => Promise<unknown>> = {
  '/v1/kv/k': (store) => store.set('k', 'v'),
  '/v1/batch': (store) => store.batch([{ op: 'get', key: 'k' }]),
  '/v1/count': (store) => store.count(),
  '/v1/watch': (store) => store.watchCursor(),
  '/v1/backup': (store) => all(store.backup()),
  '/v1/locks/a': (store) => store.tryLock('a'),
};

describe('an address that has worked is tried again before one that never has', () => {
  it('after its open connections have fallen silent', async () => {
    const { store, balancer, silence, addressed } = await startBehindFirewall({ timeoutMs: 4000 });
    const callAll = () => Promise.all(Object.values(calls).map((call) => call(store)));
    await callAll();
    silence();
    await callAll();
    expect(addressed()).toEqual([balancer.url]);
  });

  describe.each([
    ['broken connections', undefined],
    ['an election', refusal('no_leader')],
    ["the balancer's own error", { status: 502 }],
  ])('after %s', (_, response) => {
    it.each(Object.keys(calls))('by %s', async (path) => {
      const { store, balancer, script, addressed } = await startBehindFirewall();
      let failures = 0;
      script.override = ({ url }) => url.pathname === path && (failures += 1) <= 2 && response;
      await calls[path]!(store);
      expect([failures, addressed()]).toEqual([3, [balancer.url]]);
    });
  });

  it('by the renewals of a lease, and by the map requests that they start', async () => {
    const { store, node, balancer, silence, addressed } = await startBehindFirewall();
    const lease = await store.lease({ ttl: 3 });
    silence();
    const isRenewed = (): boolean => node.requests.some(({ url }) => url.pathname === '/v1/leases/keepalive');
    await expect.poll(isRenewed, { timeout: 10_000 }).toBe(true);
    expect([lease.signal.aborted, addressed()]).toEqual([false, [balancer.url]]);
  });
});

describe.each(['dead', 'frozen'])('if the only address that has worked is %s', (how) => {
  async function startAndFail() {
    const advertised: string[] = [];
    const other = await startStub((request, count) => serving(advertised)(request, count));
    onTestFinished(() => other.close());
    advertised.push((await listen(() => undefined)).url, other.url);
    const { store, balancer, freeze, addressed } = await start(advertised);
    return { store, other, addressed, fail: how === 'dead' ? balancer.close : freeze };
  }

  it.each(['/v1/kv/k', '/v1/watch', '/v1/backup'])('%s moves to an advertised one that responds', async (path) => {
    const { store, other, addressed, fail } = await startAndFail();
    fail();
    await calls[path]!(store);
    expect(addressed().slice(1)).toEqual([other.url]);
  });

  it('so do the renewals of a lease', async () => {
    const { store, other, fail } = await startAndFail();
    const lease = await store.lease({ ttl: 3 });
    fail();
    const isRenewed = (): boolean => other.requests.some(({ url }) => url.pathname === '/v1/leases/keepalive');
    await expect.poll(isRenewed, { timeout: 10_000 }).toBe(true);
    expect(lease.signal.aborted).toBe(false);
    lease.abandon();
  });
});

it('a configured address that has failed its only probe is not tried before one that has worked', () => {
  const [balancer, firewalled] = ['http://127.0.0.1:1', 'http://127.0.0.1:2'];
  const nodes = new Nodes([firewalled, balancer], () => 0);
  nodes.reached(balancer);
  nodes.missed(firewalled);
  nodes.failed(balancer, 'no response');
  expect([nodes.any(new Set([balancer])), nodes.unproven()]).toEqual([balancer, [firewalled]]);
});

describe('with discovery: false', () => {
  it('a redirect is not followed, and no advertised address gets a connection', async () => {
    const { store, node, script, firewalled } = await startBehindFirewall({ discovery: false });
    const redirect = refusal('not_leader', { Location: `${firewalled[0]!.url}/v1/kv/k` });
    let attempts = 0;
    script.override = ({ url }) => url.pathname === '/v1/kv/k' && (attempts += 1) === 1 && redirect;
    for (const call of Object.values(calls)) await call(store);
    await store.set('k', 'v');
    const writes = node.requests.filter(({ url }) => url.pathname === '/v1/kv/k');
    expect(writes.map(({ headers }) => headers['flotilla-route'])).toEqual(['forward', 'forward', 'forward']);
    expect(firewalled.flatMap(({ sockets }) => sockets)).toEqual([]);
  });

  it.each([
    [['--no-discovery'], ''],
    [[], 'false'],
  ])('nor from a command with the flags %j and FLOTILLA_DISCOVERY=%s', async (flags, variable) => {
    const { balancer, script, firewalled } = await startBehindFirewall({ discovery: false });
    const redirect = refusal('not_leader', { Location: `${firewalled[0]!.url}/v1/kv/k` });
    let attempts = 0;
    script.override = ({ url }) => url.pathname === '/v1/kv/k' && (attempts += 1) === 1 && redirect;
    const environment = { FLOTILLA_DISCOVERY: variable };
    expect(await run([...flags, 'get', 'k', '--server', balancer.url], { environment })).toMatchObject({ code: 0 });
    expect(firewalled.flatMap(({ sockets }) => sockets)).toEqual([]);
  });

  it('a large write leaves time for another connection, which may lead to another node', async () => {
    const { store, silence } = await startBehindFirewall({ discovery: false, timeoutMs: 4000 });
    await store.set('k', 'v');
    silence();
    await expect(store.set('k', Buffer.alloc(200_000))).resolves.toMatchObject({
      revision: expect.any(Number) as number,
    });
  });

  it('a call fails once the given address does', async () => {
    const { store, balancer, firewalled } = await startBehindFirewall({ discovery: false, failFast: true });
    balancer.close();
    await expect(store.get('k')).rejects.toMatchObject({ code: 'unreachable' });
    expect(firewalled.flatMap(({ sockets }) => sockets)).toEqual([]);
  });
});
