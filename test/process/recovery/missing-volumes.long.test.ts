/** The nodes of a cluster from `flotilla init` start without their volumes, and with unchanged files. */
import { mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { HttpClient } from '../../../src/testing/http.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { run, start, type Running } from '../../cli/program.ts';

const patience = { timeout: 90_000, interval: 250 };

test.each([1, 3])(
  'a cluster of %d waits instead of forming again',
  async (count) => {
    const cwd = mkdtempSync(join(tmpdir(), 'flotilla-volumes-'));
    const ports = await freePorts(2 * count);
    const names = Array.from({ length: count }, (_, at) => `n${at + 1}`);
    const entries = names.map((name, at) => `${name}=127.0.0.1:${ports[at]}:${ports[count + at]}`);
    await run(['init', '--nodes', entries.join(), '--partitions', '1', '--out', 'c'], { cwd });
    const [ca, token] = ['ca.pem', 'admin.token'].map((name) => readFileSync(join(cwd, 'c', name), 'utf8').trim());
    const client = new HttpClient({ ca, token });
    const send = (method: string, path: string, body?: string): Promise<string> =>
      client
        .request(method, `https://127.0.0.1:${ports[0]}${path}`, { redirectsMax: 1, ...(body && { body }) })
        .then((response) => `${response.status} ${response.text()}`, String);
    let nodes: Running[] = [];
    const startAll = (): void => {
      nodes = names.map((name) =>
        start(['start', '--config', `c/${name}/config.json`, '--data', `v/${name}`], { cwd }),
      );
    };
    const killAll = async (): Promise<void> => {
      for (const { child } of nodes) child.kill('SIGKILL');
      await Promise.all(nodes.map(({ finished }) => finished));
    };
    onTestFinished(async () => {
      client.close();
      await killAll();
      rmSync(cwd, { recursive: true });
    });
    const waiting = /^503 .*"the cluster is not formed.*no initial member has any data.*flotilla bootstrap --data/;

    startAll();
    await expect.poll(() => send('GET', '/readyz'), patience).toMatch(waiting);
    const access = ['--server', `https://127.0.0.1:${ports[0]}`, '--ca', 'c/ca.pem', '--token-file', 'c/admin.token'];
    expect((await run(['status', ...access], { cwd })).stderr).toMatch(/n1 is not ready: .*flotilla bootstrap --data/);
    // The last member does not coordinate.
    const bootstrap = await run(['bootstrap', '--data', `v/n${count}`], { cwd });
    expect(bootstrap).toEqual({ code: 0, stdout: 'Cluster flotilla has formed.\n', stderr: '' });
    await expect.poll(() => send('PUT', '/v1/kv/hello', 'world'), patience).toMatch(/^20/);
    expect((await send('GET', '/v1/cluster')).includes('"auto":true')).toBe(count === 1);

    await killAll();
    renameSync(join(cwd, 'v'), join(cwd, 'unmounted'));
    startAll();
    await expect.poll(() => send('GET', '/readyz'), patience).toMatch(waiting);

    await killAll();
    rmSync(join(cwd, 'v'), { recursive: true });
    renameSync(join(cwd, 'unmounted'), join(cwd, 'v'));
    startAll();
    await expect.poll(() => send('GET', '/v1/kv/hello'), patience).toBe('200 world');
  },
  400_000,
);
