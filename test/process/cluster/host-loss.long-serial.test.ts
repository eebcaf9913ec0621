/** Nine nodes on three loopback addresses, set up by `init --nodes-per-host 3`, lose the controller's host. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { HttpClient } from '../../../src/testing/http.ts';
import { NodeProcess } from '../../../src/testing/node-process.ts';
import { freePortBlock } from '../../../src/testing/ports.ts';
import { run } from '../../cli/program.ts';
import { hasNoMovesLeft } from '../support/moves-left.ts';

const hosts = ['a', 'b', 'c'];
const addressOf = (host: string): string => `127.0.0.${hosts.indexOf(host) + 1}`;
const replaceDownAfterMs = 2000;
const patiently = { timeout: 90_000, interval: 500 };

const cwd = mkdtempSync(join(tmpdir(), 'flotilla-hosts-'));
const read = (path: string): string => readFileSync(join(cwd, 'cluster', path), 'utf8');
const nodes = hosts.flatMap((host) =>
  [1, 2, 3].map((number) => {
    const nodeId = `${host}-${number}`;
    return new NodeProcess({
      nodeId,
      configFile: join(cwd, 'cluster', nodeId, 'config.json'),
      logFile: join(cwd, `${nodeId}.log`),
      environment: {
        FLOTILLA_HTTP_HOST: addressOf(host),
        FLOTILLA_PEER_HOST: addressOf(host),
        FLOTILLA_PLACEMENT_REPLACE_DOWN_AFTER_MS: String(replaceDownAfterMs),
        FLOTILLA_PLACEMENT_IDLE_STEP_MS: '100',
        FLOTILLA_PLACEMENT_MOVES_MAX: '8',
        // The default grows with the machine's memory, and so would the capacity that doctor reports.
        FLOTILLA_STORAGE_HEADER_CACHE_BYTES: String(150 * 1024 * 1024),
        FLOTILLA_STORAGE_DISK_FREE_BYTES_MIN: '0',
        FLOTILLA_STORAGE_DISK_FREE_BYTES_STOP: '0',
      },
    });
  }),
);
const on = (host: string): NodeProcess[] => nodes.filter(({ nodeId }) => nodeId.startsWith(host));
let store: Store | undefined;

afterAll(async () => {
  await store?.close();
  await Promise.all(nodes.map((node) => node.kill()));
  rmSync(cwd, { recursive: true });
});

// Only Linux routes all of 127.0.0.0/8 to the loopback interface.
test.runIf(process.platform === 'linux')(
  'no acknowledged write and no partition is lost, and repair gathers no majority on a host',
  { timeout: 600_000 },
  async () => {
    const port = await freePortBlock([0, 1, 2, 100, 101, 102]);
    const list = hosts.map((host) => `${host}=${addressOf(host)}:${port}:${port + 100}`).join(',');
    const layout = ['--nodes', list, '--nodes-per-host', '3', '--partitions', '18'];
    const init = await run(['init', ...layout, '--out', 'cluster'], { cwd });
    expect(init).toMatchObject({ code: 0, stderr: '' });
    await Promise.all([
      ...nodes.map((node) => node.start()),
      run(['bootstrap', '--data', 'cluster/a-1/data'], { cwd }),
    ]);
    const urls = hosts.map((host) => `https://${addressOf(host)}:${port}`);
    const token = read('admin.token').trim();
    const client = (store = connect(urls, { tls: { ca: read('ca.pem') }, token, timeoutMs: 60_000 }));

    const acknowledged: string[] = [];
    let written = 0;
    /** 200 keys reach every one of the 18 partitions. */
    const write = (): Promise<unknown> =>
      Promise.all(
        Array.from({ length: 200 }, async () => {
          const key = `key-${(written += 1)}`;
          await client.set(key, key);
          acknowledged.push(key);
        }),
      );
    /** The voters of each partition that has a majority on one host. */
    const gathered = async (): Promise<string[][]> =>
      (await client.status()).partitions
        .map(({ replicas }) => replicas.flatMap(({ role, nodeId }) => (role === 'learner' ? [] : nodeId)))
        .filter((ids) => hosts.some((host) => 2 * ids.filter((id) => id.startsWith(host)).length > ids.length));
    const isHealthy = async (): Promise<boolean> => {
      const { partitions } = await client.status();
      const isWhole = partitions.every(({ replicas }) => replicas.every(({ state }) => state === 'ok'));
      return isWhole && (await hasNoMovesLeft(client));
    };

    const http = new HttpClient({ ca: read('ca.pem'), token });
    onTestFinished(() => http.close());
    const controllerHost = async (): Promise<string | undefined> => {
      const response = await http.request('GET', `${urls[0]!}/v1/cluster/partitions/0`);
      return (response.json() as { leader: string | null }).leader?.charAt(0);
    };

    // A move between two nodes of the lost host would stay listed until one of them returns.
    await expect.poll(isHealthy, patiently).toBe(true);
    expect(await gathered()).toEqual([]);
    const lost = await vi.waitUntil(controllerHost, patiently);
    const before = acknowledged.length;
    const writing = write();
    await expect.poll(() => acknowledged.length, { ...patiently, interval: 1 }).toBeGreaterThan(before);
    await Promise.all(on(lost).map((node) => node.kill()));
    await writing;
    await write();

    // The controller reports this only once it has given up on the host and has planned the repair.
    const risks = async (): Promise<string> => (await client.cluster.rebalance({ dryRun: true })).risks.join('\n');
    const isPlanned = async (): Promise<boolean> =>
      (await risks()).match(new RegExp(`off ${lost}-`, 'g'))?.length === 3 || (await gathered()).length > 0;
    await expect.poll(isPlanned, patiently).toBe(true);
    await delay(replaceDownAfterMs / 2);
    await expect.poll(() => client.cluster.operations(), patiently).toEqual([]);
    expect(await gathered()).toEqual([]);
    const entries = await client.getMany(acknowledged);
    expect(entries.map((entry) => entry?.value.toString())).toEqual(acknowledged);
    await Promise.all(on(lost).map((node) => node.start()));

    await expect.poll(isHealthy, patiently).toBe(true);
    const words = ['doctor', '--server', urls.join(','), '--ca', 'cluster/ca.pem', '--timeout', '60s'];
    const doctor = async (): Promise<string> =>
      (await run(words, { cwd, environment: { FLOTILLA_TOKEN: token } })).stdout;
    const report = /^ok +hosts +1 of 3 hosts may fail$.*^ok +capacity +\S+ \d+ of 5,\d{3},\d{3} keys, \d+ of/ms;
    await expect.poll(doctor, patiently).toMatch(report);
    expect(await gathered()).toEqual([]);
  },
);
