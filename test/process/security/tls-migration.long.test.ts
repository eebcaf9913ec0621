/** Follows the migrations in docs/operations/security.md, under load. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type ConnectOptions } from '../../../src/client/connect.ts';
import { createCa } from '../../../src/network/pki/certificates.ts';
import { HttpClient } from '../../../src/testing/http.ts';
import { startCluster, type TestNode } from '../../start-cluster.ts';
import { issue, writePem } from '../../network/sockets/pki.ts';
import { loadResumed, pauseLoadUntilListening } from '../support/load-pause.ts';
import { ManualPage } from '../support/page-shell.ts';

const writers = 4;
/** Writers pause between writes, except while a node stops, which must happen with writes in flight. */
const pace = { pauseMs: 50, isNodeStopping: false };
/** The rows of the page's table of passes. */
const passes = Array.from(
  new ManualPage('docs/operations/security.md').markdown.matchAll(/^\| \d \| `(\w+)` \| `(\w+)` \|/gm),
  ([, peer, http]) => ({ peer, http }),
);

/** Increments a counter per writer until it is stopped. A failed, lost or repeated write is a problem. */
function startLoad(name: string, urls: readonly string[], options: ConnectOptions = {}) {
  const store = connect(urls, { ...options, timeoutMs: 30_000 });
  const state = { written: 0, stopped: false, problems: [] as string[] };
  const write = async (key: string): Promise<void> => {
    for (let count = 1; !state.stopped; count += 1) {
      if (!pace.isNodeStopping) await delay(pace.pauseMs);
      await loadResumed();
      const { value } = await store.increment(key);
      if (Number(value) !== count) throw new Error(`${key} is ${value} after ${count} increments`);
      state.written += 1;
    }
  };
  const running = Array.from({ length: writers }, (_, writer) =>
    write(`${name}/${writer}`).catch((error: unknown) => state.problems.push(String(error))),
  );
  const stop = async (): Promise<void> => {
    state.stopped = true;
    await Promise.all(running);
    await store.close();
  };
  onTestFinished(stop);
  return {
    async expectProgress(): Promise<void> {
      const goal = state.written + 20;
      await expect.poll(() => state.written >= goal || state.problems.length > 0).toBe(true);
      expect(state.problems).toEqual([]);
    },
    async finish(): Promise<void> {
      await stop();
      expect(state.problems).toEqual([]);
    },
  };
}

async function stopUnderLoad(node: TestNode): Promise<void> {
  pace.isNodeStopping = true;
  await delay(pace.pauseMs);
  await node.kill('SIGTERM');
  pace.isNodeStopping = false;
}

it('moves a plaintext cluster to TLS and tokens without a failed write', async () => {
  expect(passes).toHaveLength(3);
  const cluster = await startCluster({ partitions: 4 });
  onTestFinished(() => cluster.close());
  const ca = await createCa();
  const http = new HttpClient({ ca: ca.cert });
  onTestFinished(() => http.close());
  const plainUrls = cluster.nodes.map(({ url }) => url);
  const tlsUrls = plainUrls.map((url) => url.replace('http:', 'https:'));
  const configFile = ({ nodeId }: TestNode): string => join(cluster.dataRoot, `${nodeId}.json`);
  const configure = (node: TestNode, section: string, settings: object): void => {
    const config = JSON.parse(readFileSync(configFile(node), 'utf8')) as Record<string, object>;
    writeFileSync(configFile(node), JSON.stringify({ ...config, [section]: { ...config[section], ...settings } }));
  };
  const roll = async (tls: object, loads: readonly ReturnType<typeof startLoad>[]): Promise<void> => {
    for (const node of cluster.nodes) {
      configure(node, 'tls', tls);
      await stopUnderLoad(node);
      expect(await node.exited()).toEqual({ code: 0, signal: null });
      for (const load of loads) await load.expectProgress();
      await pauseLoadUntilListening(node, node.restart());
      for (const load of loads) await load.expectProgress();
    }
  };
  const expectScheme = async (urls: readonly string[]): Promise<void> => {
    for (const url of urls) {
      const { nodes } = (await http.request('GET', `${url}/v1/cluster`)).json() as { nodes: { http: string }[] };
      expect(nodes.map((node) => node.http)).toEqual(urls);
    }
    const redirects = async (): Promise<string[]> => {
      const responses = await Promise.all(urls.map((url) => http.request('GET', `${url}/v1/kv/k?route=redirect`)));
      return responses.flatMap(({ headers }) => headers.location?.replace('/v1/kv/k?route=redirect', '') ?? []);
    };
    await expect.poll(redirects).toEqual([expect.toBeOneOf([...urls]), expect.toBeOneOf([...urls])]);
  };

  const plain = startLoad('plain', plainUrls);
  for (const node of cluster.nodes) configure(node, 'tls', writePem(await issue(ca, node.nodeId)));
  await roll(passes[0]!, [plain]);
  await expectScheme(plainUrls);
  await expectScheme(tlsUrls);

  const secure = startLoad('secure', tlsUrls, { tls: { ca: ca.cert } });
  await roll(passes[1]!, [plain, secure]);
  await plain.finish();
  await roll(passes[2]!, [secure]);
  await expectScheme(tlsUrls);
  expect((await http.request('GET', `${plainUrls[0]}/v1/kv/k`)).json()).toMatchObject({ code: 'tls_required' });

  const open = connect(tlsUrls, { tls: { ca: ca.cert }, timeoutMs: 30_000 });
  onTestFinished(() => open.close());
  await open.auth.putRole('app', { read: ['app/'], write: ['app/'] });
  const create = async (role: string): Promise<string> =>
    (await open.auth.createToken({ name: role, roles: [role] })).token;
  const [token, appToken, joinToken] = [await create('admin'), await create('app'), await create('join')];
  const app = startLoad('app', tlsUrls, { tls: { ca: ca.cert }, token: appToken });
  await app.expectProgress();
  await secure.finish();
  const admin = connect(tlsUrls, { tls: { ca: ca.cert }, token, timeoutMs: 30_000 });
  onTestFinished(() => admin.close());
  expect(await admin.auth.enable()).toMatchObject({ state: 'enabled' });
  await app.expectProgress();
  const joinTokenFile = join(cluster.dataRoot, 'join.token');
  writeFileSync(joinTokenFile, joinToken);
  for (const node of cluster.nodes) configure(node, 'auth', { joinTokenFile });

  // A wiped node rejoins, whether its bootstrap list still has http:// or was changed.
  for (const [index, scheme] of ['http:', 'https:'].entries()) {
    const node = cluster.nodes[index] as TestNode;
    await stopUnderLoad(node);
    rmSync(node.dataDir, { recursive: true });
    writeFileSync(configFile(node), readFileSync(configFile(node), 'utf8').replaceAll('http://', `${scheme}//`));
    await pauseLoadUntilListening(node, node.restart());
    const progress = async (): Promise<object> => {
      const read = async (path: string): Promise<object> =>
        (await http.request('GET', `${tlsUrls[index]}${path}`, { token })).json() as object;
      return { ...(await read('/v1/cluster')), ...(await read('/v1/cluster/operations')) };
    };
    const rebuilt = { nodes: tlsUrls.map((url) => ({ http: url, state: 'up', replicas: 4 })), operations: [] };
    await expect.poll(progress, { interval: 250 }).toMatchObject(rebuilt);
    await app.expectProgress();
  }
  await app.finish();
  for (const url of tlsUrls) expect((await http.request('GET', `${url}/v1/kv/app/0`)).status).toBe(401);
});
