/** The only initial member loses its disk, and restarts while the other nodes are frozen. */
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { run, start } from '../../cli/program.ts';
import { startCluster } from '../../start-cluster.ts';

const patience = { timeout: 90_000, interval: 250 };

test.each([false, true])(
  'the empty store stops, can be exported, and rejoins (TLS: %s)',
  async (secure) => {
    const cluster = await startCluster({ nodes: 1, partitions: 2, failover: true, secure });
    onTestFinished(() => cluster.close());
    const n1 = cluster.nodes[0]!;
    const file = (name: string): string => join(cluster.dataRoot, name);
    const access = secure ? ['--ca', file('ca.pem'), '--token-file', file('admin.token')] : [];
    const flotilla = (...words: string[]) => run([...words, '--server', n1.url, '--timeout', '60s', ...access]);
    const get = (path: string, node = n1): Promise<string> =>
      cluster
        .request('GET', path, { node, redirectsMax: 1 })
        .then((response) => `${response.status} ${response.text()}`, String);
    await flotilla('put', 'hello', 'original');
    const others = await Promise.all([cluster.addNode(), cluster.addNode()]);
    await expect.poll(() => flotilla('replicas', '3', '--wait'), patience).toMatchObject({ code: 0 });

    for (const node of others) node.pause();
    await n1.kill();
    rmSync(n1.dataDir, { recursive: true });
    await n1.restart();
    await flotilla('put', 'hello', 'duplicate');
    expect(await get('/v1/kv/hello')).toBe('200 duplicate');
    for (const node of others) node.resume();
    await expect.poll(() => get('/readyz'), patience).toMatch(/^503 .*created a second cluster.*--serve-duplicate/);
    expect(await get('/v1/kv/hello')).toMatch(/^503 /);
    for (const node of others) await expect.poll(() => get('/v1/kv/hello', node), patience).toBe('200 original');
    const doctor = await run(['doctor', '--server', others[0].url, ...access]);
    expect(doctor.stdout.replaceAll(/\s+/g, ' ')).toMatch(/n1 is running, but .*created a second cluster/);

    // It needs no further proof after a restart.
    for (const node of others) node.pause();
    await n1.kill();
    n1.restart().catch(() => undefined);
    await expect.poll(() => get('/readyz'), patience).toMatch(/^503 .*created a second cluster/);
    for (const node of others) node.resume();

    await n1.kill('SIGTERM');
    const exporting = start(['start', '--config', file('n1.json'), '--serve-duplicate']);
    onTestFinished(() => void exporting.child.kill('SIGKILL'));
    await vi.waitUntil(() => exporting.stderr().includes('two clusters use the same addresses'), patience);
    const environment = { FLOTILLA_SERVER: [n1, ...others].map(({ url }) => url).join() };
    const exported = await run(['export', '--server', n1.url, '--timeout', '60s', ...access], { environment });
    expect(exported.stdout).toContain('duplicate');
    exporting.child.kill('SIGTERM');
    await exporting.finished;

    renameSync(n1.dataDir, file('duplicate'));
    await n1.restart();
    await expect.poll(() => get('/v1/kv/hello'), patience).toBe('200 original');
  },
  400_000,
);
