/** A frozen node accepts connections and never responds. A client leaves it as soon as another node does. */
import { execFile } from 'node:child_process';
import type { RequestListener } from 'node:http';
import { promisify } from 'node:util';
import { afterEach, describe, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { addressOf } from '../support/reused-address.ts';
import { useFakeTimersInSteps } from '../support/stepped-clock.ts';
import { bookmark, ok, redirectRule, refusal, startStub, watched, written, type Script } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

afterEach(closeAll);

const frozen: RequestListener = () => undefined;
const headers = { ...written.headers, 'Flotilla-Cluster': 'stub' };
const working: RequestListener = (_, response) => void response.writeHead(200, headers).end(written.body);
const serving: Script = ({ url }) => (url.pathname === '/v1/watch' ? watched([bookmark('c')]) : written);

async function stub(script = serving) {
  const node = await startStub(script);
  toClose.push(node);
  return node;
}

/** On the stepped clock. */
async function msOf(call: () => Promise<unknown>): Promise<number> {
  const startedAtMs = performance.now();
  await call();
  return performance.now() - startedAtMs;
}

describe('a new client', () => {
  it.each(
    Object.entries<(store: Store) => Promise<unknown>>({
      get: (store) => store.get('k'),
      set: (store) => store.set('k', 'v'),
      'a change that cannot be resent': (store) => store.cluster.removeNode('n3'),
      watch: (store) => store.watch({ bookmarks: true })[Symbol.asyncIterator]().next(),
    }),
  )('sends %s only to the second address if the first is frozen', async (_, call) => {
    useFakeTimersInSteps();
    const [first, second] = [await addressOf(frozen), await stub()];
    expect(await msOf(() => call(storeOf([first.url, second.url], { failFast: true })))).toBeLessThan(500);
    expect(first.paths).toEqual(['/livez']);
  });

  it('gets past two frozen addresses of five', async () => {
    useFakeTimersInSteps();
    const nodes = [await addressOf(frozen), await addressOf(frozen), await stub(), await stub(), await stub()];
    expect(await msOf(() => storeOf(nodes.map(({ url }) => url)).set('k', 'v'))).toBeLessThan(800);
  });

  it('waits for a slow node while no other node responds', async () => {
    useFakeTimersInSteps();
    const slow = await addressOf((request, response) => void setTimeout(working, 400, request, response));
    const others = [await addressOf(frozen), await addressOf((_, response) => void response.writeHead(502).end())];
    await storeOf([slow, ...others].map(({ url }) => url)).set('k', 'v');
    expect(slow.paths).toEqual(['/livez', '/v1/kv/k']);
  });

  it('lets its process exit without close, while its background requests have no response', async () => {
    // The write is redirected, so the client also probes the leader's address and asks for the partition map.
    const [first, leader] = [await addressOf(frozen), await addressOf(frozen)];
    const redirects = redirectRule();
    const second = await stub(({ method, headers: sent }) => {
      if (method !== 'PUT') return 'never';
      return redirects(sent) ? refusal('not_leader', { Location: `${leader.url}/v1/kv/k` }) : written;
    });
    const program = `
      import { connect } from '${new URL('../../../dist/client/connect.js', import.meta.url).href}';
      await connect(process.argv[1]).set('k', 'v');
      setImmediate(() => setImmediate(() => console.log(process.getActiveResourcesInfo().join())));`;
    const servers = [first.url, second.url, (await stub()).url].join();
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program, servers]);
    expect(stdout).not.toMatch(/Timeout|TCP/);
  });
});

describe('a client whose node freezes', () => {
  async function warmStore(script: Script) {
    useFakeTimersInSteps();
    const [first, second] = [await addressOf(working), await stub(script)];
    const store = storeOf([first.url, second.url]);
    await store.get('k');
    const keys: unknown[] = [];
    first.replace((request) => void keys.push(request.headers['idempotency-key']), { keepConnections: true });
    return { store, first, second, keys };
  }

  it('resends a write with its idempotency key', async () => {
    const { store, second, keys } = await warmStore(() => written);
    expect(await msOf(() => store.set('k', 'v'))).toBeLessThan(1000);
    expect(second.requests.map((request) => request.headers['idempotency-key'])).toEqual([keys[0]]);
  });

  it('reports the write as unknown if the other node refuses it', async () => {
    const { store } = await warmStore(() => refusal('forbidden'));
    await expect(store.set('k', 'v')).rejects.toMatchObject({ code: 'forbidden', outcome: 'unknown' });
  });

  it('keeps waiting for a change that cannot be resent', async () => {
    const { store, first, second } = await warmStore(() => written);
    const held: (() => void)[] = [];
    first.replace((...exchange) => void held.push(() => working(...exchange)), { keepConnections: true });
    const change = store.cluster.removeNode('n3');
    await store.get('k');
    for (const respond of held) respond();
    await change;
    expect(second.requests.map(({ method }) => method)).toEqual(['GET']);
  });

  it('keeps waiting for a slow request if its node still responds to others', async () => {
    useFakeTimersInSteps();
    const { status, body } = ok({});
    const slow = await stub(() => (response) => setTimeout(() => response.writeHead(status, headers).end(body), 1000));
    const other = await stub();
    await storeOf([slow.url, other.url]).get('k');
    expect([slow.requests.length, other.requests.length]).toEqual([1, 0]);
  });
});
