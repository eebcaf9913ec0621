/** One host name for several machines, of which only the last one serves. */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { problem } from '../../../src/api/errors.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { FakeDns } from '../../network/sockets/fake-dns.ts';
import { bookmark, ok, refusal, written, type StubResponse } from '../support/stub-node.ts';

/** Undefined does not respond. */
type Machine = (path: string) => StubResponse | undefined;

const clusterId = 'a'.repeat(32);
const identity = ok({}, { 'Flotilla-Cluster': clusterId });
/** A call that waited for this long would fail. */
const later = { 'Retry-After': '3600' };

const serving: Machine = (path) => {
  if (path === '/v1/watch') return { ...ok({}), body: `${JSON.stringify(bookmark('c0'))}\n` };
  if (path === '/v1/batch') return ok({ results: [{ status: 200, value: 'v', revision: 7, etag: '"1-7"' }] });
  return path === '/livez' ? identity : written;
};

const unusable: Record<string, Machine> = {
  'was removed': (path) => (path === '/livez' ? ok({}) : refusal('no_leader', later)),
  'waits to join': () => ok({ clusterId: '' }),
  'belongs to another cluster': () => ok({}, { 'Flotilla-Cluster': 'b'.repeat(32) }),
  'is a proxy without a node': () => ({ status: 502 }),
};

async function serve(host: string, port: number, machine: Machine): Promise<number> {
  const server = createServer((request: IncomingMessage, response: ServerResponse) => {
    const answer = machine(request.url!.split('?')[0]!);
    if (answer !== undefined) response.writeHead(answer.status, answer.headers).end(answer.body);
  });
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(port, host, resolve));
  onTestFinished(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

async function storeBehind(...machines: readonly Machine[]): Promise<Store> {
  const all = [...machines, serving];
  const addresses = all.map((_, at) => `127.0.0.${at + 2}`);
  let port = 0;
  for (const [at, machine] of all.entries()) port = await serve(addresses[at]!, port, machine);
  FakeDns.install({ 'nodes.test': addresses });
  const store = connect(`nodes.test:${port}`, { clusterId, timeoutMs: 30_000, failFast: true });
  onTestFinished(() => store.close());
  return store;
}

// Other systems have only one loopback address by default.
describe.skipIf(process.platform !== 'linux')('a name with several addresses', () => {
  it.each(Object.keys(unusable))('serves a write and a watch although the first node %s', async (kind) => {
    const machine = unusable[kind]!;
    await expect((await storeBehind(machine, machine)).set('k', 'v')).resolves.toMatchObject({ revision: 7 });
    await expect((await storeBehind(machine, machine)).watchCursor({ key: 'k' })).resolves.toBe('c0');
  });

  it.each(['no_leader', 'shutting_down', 'auth_unavailable', 'outcome_unknown'] as const)(
    'serves a write although the first members respond with %s',
    async (code) => {
      const machine: Machine = (path) => (path === '/livez' ? identity : refusal(code, later));
      await expect((await storeBehind(machine, machine)).set('k', 'v')).resolves.toMatchObject({ revision: 7 });
    },
  );

  it('serves a watch although the first member finds no leader', async () => {
    const store = await storeBehind((path) => (path === '/livez' ? identity : refusal('no_leader')));
    await expect(store.watchCursor({ key: 'k' })).resolves.toBe('c0');
  });

  it('serves a write although the first node is frozen', async () => {
    await expect((await storeBehind(() => undefined)).set('k', 'v')).resolves.toMatchObject({ revision: 7 });
  });

  it('serves the next batch after a member has found no leader for an operation', async () => {
    const error = problem({ code: 'no_leader', detail: 'No leader.', requestId: 'r1' });
    const store = await storeBehind((path) =>
      path === '/livez' ? identity : ok({ results: [{ status: 503, error }] }),
    );
    await store.batch([{ op: 'get', key: 'k' }]);
    expect(await store.batch([{ op: 'get', key: 'k' }])).toMatchObject([{ entry: { revision: 7 } }]);
  });
});
