/** An operator creates a cluster with `flotilla init`, and runs the commands that it prints in a shell. */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { HttpClient } from '../../../src/testing/http.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { run } from '../../cli/program.ts';

const cwd = mkdtempSync(join(tmpdir(), 'flotilla-secure-'));
const directory = "Ada's $HOME cluster";
const ports = await freePorts(8);
const paced = { interval: 100 };
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('FLOTILLA_')));

const read = (path: string) => readFileSync(join(cwd, directory, path), 'utf8');
const hostOf = (n: number) => (n === 2 ? 'localhost' : '127.0.0.1');
const entry = (n: number) => `n${n}=${hostOf(n)}:${ports[n - 1]!}:${ports[n + 3]!}`;
const url = (n: number) => `https://${hostOf(n)}:${ports[n - 1]!}`;

let client: HttpClient;
/** Everything that the commands and nodes have printed. */
let output = '';
/** The indented lines that `init` and `cert issue` printed. */
const commands: string[] = [];
const running = new Map<number, { child: ChildProcess; closed: Promise<unknown> }>();

async function flotilla(...words: string[]): Promise<void> {
  const { code, stdout, stderr } = await run(words, { cwd });
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  output += stdout;
  commands.push(...(stdout.match(/(?<=^ {2}).*/gm) ?? []));
}

function start(n: number): void {
  const command = commands.find((line) => line.includes(`/n${n}/config.json`))!;
  const child = spawn('sh', ['-c', `exec ${command}`], {
    cwd,
    env: { ...env, FLOTILLA_TLS_RELOAD_INTERVAL_MS: '500' },
  });
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += String(chunk)));
  running.set(n, { child, closed: once(child, 'close') });
}

async function kill(n: number): Promise<void> {
  running.get(n)?.child.kill('SIGKILL');
  await running.get(n)?.closed;
}

/** 0 if there is no response. */
const status = (n: number, path: string, token?: string | null) =>
  client.request('GET', url(n) + path, token === undefined ? {} : { token }).then(
    (response) => response.status,
    () => 0,
  );
const ready = (n: number) => expect.poll(() => status(n, '/readyz', null), paced).toBe(200);
const hello = async (n: number, query = 'route=forward') =>
  (await client.request('GET', `${url(n)}/v1/kv/hello?${query}`)).text();

beforeAll(async () => {
  await flotilla('init', '--nodes', [1, 2, 3].map(entry).join(','), '--partitions', '4', '--out', directory);
  client = new HttpClient({ ca: read('ca.pem'), token: read('admin.token').trim() });
});

afterAll(async () => {
  await Promise.all([...running.keys()].map(kill));
  client.close();
  rmSync(cwd, { recursive: true });
});

test('no request is served without TLS and a token, from before the cluster has formed', async () => {
  const seen = new Set<number>();
  let isForming = true;
  const paths = ['/v1/kv/hello', '/v1/cluster', '/metrics'];
  const probe = async (n: number) => {
    for (let turn = 0; isForming; turn += 1) {
      seen.add(await status(n, paths[turn % paths.length]!, null));
      await delay(20);
    }
  };
  const probes = [1, 2, 3].map(probe);
  try {
    start(1);
    await expect.poll(() => status(1, '/livez', null), paced).toBe(200);
    [2, 3].forEach(start);
    await once(spawn('sh', ['-c', commands.find((line) => line.includes(' bootstrap '))!], { cwd, env }), 'close');
    await Promise.all([1, 2, 3].map(ready));
  } finally {
    isForming = false;
    await Promise.all(probes);
  }
  expect([...seen].filter((code) => ![0, 401, 503].includes(code))).toEqual([]);
  for (const n of [1, 2, 3]) {
    expect(await status(n, '/v1/kv/hello', null)).toBe(401);
    expect(await status(n, '/v1/kv/hello', read('join.token').trim())).toBe(403);
    const plain = await client.request('GET', `${url(n).replace('https', 'http')}/v1/cluster`).catch(() => undefined);
    expect(plain?.status ?? 400).toBeGreaterThanOrEqual(400);
  }
});

test('the printed client commands work', async () => {
  const script = commands.filter((line) => !/ (start|bootstrap) /.test(line)).join('\n');
  const { stdout } = await promisify(execFile)('sh', ['-ec', script], { cwd, env });
  output += stdout;
  expect(stdout).toContain('cluster flotilla: 3 of 3 nodes up');
  expect(await hello(3)).toBe('world');
});

test('a later node joins, and is rebuilt when it is wiped', async () => {
  await flotilla('cert', 'issue', entry(4), '--dir', directory);
  const members = async () =>
    ((await client.request('GET', `${url(2)}/v1/cluster`)).json() as { nodes: { http: string; state: string }[] })
      .nodes;
  for (const isWiped of [false, true]) {
    await kill(4);
    expect(existsSync(join(cwd, directory, 'n4/data'))).toBe(isWiped);
    rmSync(join(cwd, directory, 'n4/data'), { recursive: true, force: true });
    start(4);
    await ready(4);
    await expect.poll(async () => (await members()).find(({ http }) => http === url(4))?.state, paced).toBe('up');
    await expect.poll(() => hello(4), paced).toBe('world');
    expect(await status(4, '/v1/kv/hello', null)).toBe(401);
  }
  const nodes = await members();
  expect(nodes.map(({ http }) => http).sort()).toEqual([1, 2, 3, 4].map(url).sort());
});

test('running nodes serve their renewed certificates', async () => {
  await flotilla('cert', 'renew', '--dir', directory);
  for (const n of running.keys()) {
    const served = async () => {
      const socket = connect({ host: '127.0.0.1', port: ports[n - 1]!, ca: read('ca.pem') });
      await once(socket, 'secureConnect');
      const { serialNumber } = socket.getPeerCertificate();
      socket.destroy();
      return serialNumber;
    };
    await expect.poll(served, paced).toBe(new X509Certificate(read(`n${n}/cert.pem`)).serialNumber);
  }
});

test('no secret appears in logs, metrics, errors or the printed configuration', async () => {
  const tokens = ['admin.token', 'join.token'].map((path) => read(path).trim());
  await flotilla('config', '--config', join(directory, 'n2/config.json'));
  for (const token of [...tokens, `${tokens[0]!}x`]) {
    for (const path of ['/metrics', '/v1/auth/tokens', '/v1/auth/self', '/missing']) {
      output += (await client.request('GET', url(2) + path, { token })).text();
    }
  }
  expect(output).toContain('flotilla_ready');
  const keys = ['ca.key', 'n2/key.pem'].map((path) => read(path).split('\n')[2]!);
  expect([...tokens.map((token) => token.slice(4)), ...keys].filter((secret) => output.includes(secret))).toEqual([]);
});
