/** Each tested version of the Express middleware, and Level, on a node that is killed and restarted. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import express, { type Express } from 'express';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { FlotillaRateLimitStore } from '../../../src/libraries/adapters/express-rate-limit.ts';
import { FlotillaSessionStore } from '../../../src/libraries/adapters/express-session.ts';
import { FlotillaLevel } from '../../../src/libraries/adapters/level.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { loadRateLimit, loadSession, packageNames } from './versions.ts';

let cluster: TestCluster;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 2 });
  store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

async function serve(app: Express): Promise<string> {
  const server = app.listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it.each(packageNames['express-session'])('%s: a redirect that is followed at once finds the login', async (name) => {
  const app = express();
  const options = { secret: 'test', resave: false, saveUninitialized: false, cookie: { maxAge: 3_600_000 } };
  app.use(loadSession(name)({ store: new FlotillaSessionStore(store), ...options }));
  app.get('/login', (request, response) => {
    Object.assign(request.session, { user: 'ada' });
    response.redirect('/');
  });
  app.get('/', (request, response) => void response.json('user' in request.session));
  const url = await serve(app);
  for (let login = 0; login < 30; login += 1) {
    const { headers } = await fetch(`${url}/login`, { redirect: 'manual' });
    expect(await (await fetch(url, { headers: { cookie: headers.get('set-cookie')! } })).json()).toBe(true);
  }
});

// Vitest fails the run on an unhandled rejection, which would end an application.
it('survives the loss of the cluster during a request, and works again after a restart', async () => {
  const node = cluster.nodes[0]!;
  const warned = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warned.mockRestore());
  const impatient = connect(node.url, { timeoutMs: 1000 });
  onTestFinished(() => impatient.close());
  const names = packageNames['express-rate-limit'];
  const app = express().set('env', 'test');
  const limiters = names.map((name) => {
    const hits = new FlotillaRateLimitStore(impatient, { prefix: `${name}/` });
    return loadRateLimit(name).rateLimit({ store: hits, skipSuccessfulRequests: true, limit: 1000 });
  });
  app.use(limiters);
  app.get('/', (_, response) => void response.end());
  app.get('/kill', async (_, response) => {
    await node.kill();
    for (const limiter of limiters) void limiter.resetKey('other');
    response.end();
  });
  const url = await serve(app);
  const status = async (path = '/'): Promise<number> => (await fetch(url + path)).status;

  await expect.poll(() => status('/kill')).toBe(200);
  const db = new FlotillaLevel(node.url, { namespace: 'outage', timeoutMs: 1000 });
  onTestFinished(() => db.close());
  await expect(db.get('k')).rejects.toMatchObject({ code: 'LEVEL_DATABASE_NOT_OPEN' });
  await expect.poll(() => warned.mock.calls.length).toBe(2 * names.length);
  expect(await status()).toBe(500);

  await node.restart();
  await expect.poll(() => status()).toBe(200);
  await vi.waitFor(() => db.open(), { timeout: 60_000 });
});
