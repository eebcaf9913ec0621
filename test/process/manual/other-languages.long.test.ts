/** Programs in other languages work through a node that is not the leader. Those of the manual survive lost responses. */
import { exec, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request as httpRequest, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../../src/testing/ports.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { ManualTerminal } from '../support/manual-terminal.ts';
import { readManual } from '../support/manual-text.ts';

const docs = fileURLToPath(new URL('../../../docs', import.meta.url));
const page = readManual('docs/guides/other-languages.md', { except: ['Browsers'] });
const programs = [
  { interpreter: 'python3', file: 'client.py' },
  { interpreter: 'bash', file: 'client.sh' },
];
const isInstalled = (program: string): boolean => spawnSync(program, ['-h'], { stdio: 'ignore' }).error === undefined;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ partitions: 1 });
});
afterAll(() => cluster.close());

test('the commands on the page print what it shows', async () => {
  const terminal = ManualTerminal.withoutCluster();
  onTestFinished(() => terminal.close());
  const { host } = new URL(await followerOf(cluster));
  const markdown = page.replaceAll('localhost:7002', host).replaceAll(' docs/', ' node_modules/flotilla/docs/');
  expect(await terminal.runExamples(markdown)).toBe(6);
});

test('the simple routes work as the manual shows at a follower, with plain curl', async () => {
  const terminal = ManualTerminal.withoutCluster();
  onTestFinished(() => terminal.close());
  const { host } = new URL(await followerOf(cluster));
  const sections = readFileSync(join(docs, 'reference/http-api.md'), 'utf8').split('\n## ');
  const simple = sections.find((section) => section.startsWith('Simple routes'))!;
  const dashboard = '```console\n$ curl -fs localhost:7001/dashboard\n{…"partitions":…}\n```\n';
  expect(await terminal.runExamples(`${simple}\n${dashboard}`.replaceAll('localhost:7001', host))).toBe(8);
});

test('the Python on the page is taken from client.py', () => {
  const source = readFileSync(join(docs, 'examples/client.py'), 'utf8');
  const excerpts = [...page.matchAll(/^```python\n(.*?)^```/gms)];
  expect(excerpts).toHaveLength(6);
  for (const [, excerpt] of excerpts) expect(source).toContain(excerpt);
});

test.skipIf(!isInstalled('go'))('client.go puts, gets and deletes any key', async () => {
  const [key, program] = ['go/../{é} ?#%', join(docs, 'examples/client.go')];
  const { stdout, stderr } = await start('go', ['run', program, await followerOf(cluster), key, 'ü &']).finished;
  expect(stderr).toBe('');
  const [put = '', value, deleted = ''] = stdout.split('\n');
  expect([JSON.parse(put), value, JSON.parse(deleted)]).toMatchObject([{ key }, 'ü &', { key, deleted: true }]);
});

describe('with its defaults', () => {
  const source = (file: string) => fileURLToPath(new URL(`../support/default-clients/${file}`, import.meta.url));
  // These options save CPU time.
  const java = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', source('Defaults.java')];

  test.for([
    { client: 'net/http', program: 'go', words: ['run', source('defaults.go')] },
    { client: 'urllib.request', program: 'python3', words: [source('defaults.py'), 'urllib.request'] },
    { client: 'http.client', program: 'python3', words: [source('defaults.py'), 'http.client'] },
    { client: 'HttpClient', program: 'java', words: [...java, 'HttpClient'] },
    { client: 'HttpURLConnection', program: 'java', words: [...java, 'HttpURLConnection'] },
  ])('$client of $program works through any node', async ({ client, program, words }, { skip }) => {
    skip(!isInstalled(program), `needs ${program}`);
    const follower = await followerOf(cluster);
    const proxy = await startProxy(() => 'pass');
    const servers = [(await cluster.leaderOf(1)).url, follower, follower.replace('127.0.0.1', 'localhost'), proxy.url];
    const large = 'a=b&c+%'.repeat(20_000);
    const steps = servers.flatMap((server): [request: string, response: string][] => [
      [`PUT ${server}/v1/kv/${client} ${large}`, '201 {"key"'],
      [`GET ${server}/v1/kv/${client} `, `200 ${large}`],
      [`POST ${server}/v1/txn {"then":[{"op":"put","key":"${client}","value":"new"}]}`, '200 {"succeeded":true'],
      [`GET ${server}/v1/kv/${client} `, '200 new'],
      [`DELETE ${server}/v1/kv/${client} `, '200 {"key"'],
      [`GET ${server}/v1/kv/${client} `, '404 {'],
      [`PUT ${server}/v1/kv/${client}/../dots v`, `201 {"key":"${client}/../dots"`],
      [`DELETE ${server}/v1/kv/${client}/../dots `, `200 {"key":"${client}/../dots"`],
    ]);
    const { stdin, finished } = start(program, words);
    stdin.end(steps.map(([request]) => `${request}\n`).join(''));
    const { stdout, stderr } = await finished;
    expect(stderr).toBe('');
    const responses = stdout.split('\n');
    const failed = steps.flatMap(([request, expected], at) =>
      responses[at]?.startsWith(expected) ? [] : `${request.slice(0, 70)}: ${responses[at]?.slice(0, 70)}`,
    );
    expect(failed).toEqual([]);
  });
});

test('the generator makes types from the OpenAPI document', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-openapi-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'openapi.json'), (await cluster.request('GET', '/openapi.json')).text());
  const env = { ...process.env, npm_config_yes: 'true', npm_config_prefer_offline: 'true' };
  await promisify(exec)(/`(npx openapi-typescript@.*?)`/.exec(page)![1]!, { cwd: directory, env });
  expect(readFileSync(join(directory, 'flotilla.d.ts'), 'utf8')).toContain('"/v1/txn": {');
});

describe.each(programs)('$file', ({ interpreter, file }) => {
  const run = (...words: string[]) => start(interpreter, [join(docs, 'examples', file), ...words]);

  test('puts any key and value, and moves on from a node that is down', async () => {
    const key = `${file}/../{é} ?#%`;
    const servers = `http://127.0.0.1:${(await freePorts(1))[0]!},${await followerOf(cluster)}`;
    expect(await run(servers, 'put', key, '@ü &\n').finished).toMatchObject({ code: 0 });
    expect(await read(key)).toBe('@ü &\n');
  });

  const inShell = async (line: string) => {
    const client = `${interpreter} "$0" ${await followerOf(cluster)}`;
    return start('bash', ['-c', line.replace('CLIENT', client), join(docs, 'examples', file)]).finished;
  };

  test.each([String.raw`CLIENT put $'latin/\xe9' v`, String.raw`echo $'caf\xe9 noir' | CLIENT lock latin latin/value`])(
    'stores no altered text for %s',
    async (line) => {
      expect((await inShell(line)).code).toBe(1);
      expect((await cluster.request('GET', '/v1/kv?prefix=latin/')).text()).not.toContain('latin/');
    },
  );

  test('takes a line without a line break', async () => {
    expect(await inShell(`printf abc | CLIENT lock unended ${file}/unended`)).toMatchObject({ code: 0 });
    expect(await read(`${file}/unended`)).toBe('abc');
  });

  test('fails with an error that a retry cannot cure', async () => {
    const { code, stderr } = await run(await followerOf(cluster), 'put', 'k'.repeat(1025), 'v').finished;
    expect([code, stderr.split(':')[0]]).toEqual([1, 'invalid_key']);
  });

  test('applies a write once if its response is lost', async () => {
    const key = `${file}/lost`;
    let puts = 0;
    const proxy = await startProxy(({ method }) => (method === 'PUT' && (puts += 1) === 1 ? 'lose' : 'pass'));
    expect(await run(proxy.url, 'increment', key).finished).toMatchObject({ code: 0, stdout: '1\n' });
    expect(proxy.statuses('PUT')).toEqual([201, 201]);
    expect(await read(key)).toBe('1');
  });

  test('starts a compare-and-set again if another client writes first', async () => {
    const key = `${file}/raced`;
    const rivals = ['10', '20'];
    const proxy = await startProxy(async ({ method }) => {
      if (method === 'PUT' && rivals.length > 0) await write(key, rivals.shift()!);
      return 'pass' as const;
    });
    expect(await run(proxy.url, 'increment', key).finished).toMatchObject({ code: 0, stdout: '21\n' });
    expect(proxy.statuses('PUT')).toEqual([412, 412, 200]);
  });

  test('resumes a watch without missing or repeating a change', async () => {
    const prefix = `${file}/watched/`;
    await write(`${prefix}a`, '1');
    let connections = 0;
    const proxy = await startProxy(async () => {
      if ((connections += 1) === 2) await write(`${prefix}b`, '2');
      return 'pass' as const;
    });
    const { printed } = run(proxy.url, 'watch', prefix);
    await expect.poll(() => printed.stdout).toBe(`put ${prefix}a 1\nsynced\n`);
    proxy.cutConnections();
    await expect.poll(() => printed.stdout).toBe(`put ${prefix}a 1\nsynced\nput ${prefix}b 2\n`);
  });

  test('grants a lock to two contenders in turn, and fences one that has lost it', async () => {
    const [name, key] = [`${file}/lock`, `${file}/guarded`];
    const state = async () =>
      (await cluster.request('GET', `/v1/locks/${name}`)).json() as { holder?: { lease: string }; waiters: number };
    const proxy = await startProxy(() => 'pass');
    const first = run(proxy.url, 'lock', name, key);
    await expect.poll(() => first.printed.stdout).toMatch(/^fencing token \d+\n$/);
    const { lease } = (await state()).holder!;
    const second = run(proxy.url, 'lock', name, key);
    await expect.poll(() => proxy.statuses('POST', '/v1/locks/')).toContain(409);
    await expect.poll(() => proxy.statuses('POST', `/v1/leases/${lease}/keepalive`)).toContain(200);
    expect([second.printed.stdout, (await state()).waiters]).toEqual(['', 1]);

    first.stdin.end('first\n');
    expect(await first.finished).toMatchObject({ code: 0 });
    expect(proxy.statuses('DELETE', `/v1/leases/${lease}`)).toContain(204);
    await expect.poll(() => second.printed.stdout).toMatch(/^fencing token \d+\n$/);
    const [earlier, later] = [first, second].map(({ printed }) => Number(printed.stdout.split(' ')[2]));
    expect(later).toBeGreaterThan(earlier!);

    await cluster.request('DELETE', `/v1/leases/${(await state()).holder!.lease}`);
    second.stdin.end('second\n');
    expect(await second.finished).toMatchObject({ code: 1, stderr: 'The lock was lost, so nothing was written.\n' });
    expect(await read(key)).toBe('first');
  });
});

/** These tests mostly wait for the timers of a lease, so the programs run at the same time. */
describe('each program', () => {
  const withEach = (check: (file: string, lock: (servers: string, name: string) => Started) => Promise<void>) =>
    Promise.all(
      programs.map(({ interpreter, file }) =>
        check(file, (servers, name) => start(interpreter, [join(docs, 'examples', file), servers, 'lock', name, name])),
      ),
    );

  test('renews a lock through another node when its own freezes', () =>
    withEach(async (file, lock) => {
      const frozen = await startProxy(freezeAfterLock());
      const healthy = await startProxy(() => 'pass');
      const holder = lock(`${frozen.url},${healthy.url}`, `${file}/moved`);
      await expect.poll(() => healthy.statuses('POST', '/v1/leases/'), { message: file }).not.toEqual([]);
      expect(healthy.statuses('POST', '/v1/leases/')[0], file).toBe(200);
      frozen.close();
      holder.stdin.end('é\n');
      expect(await holder.finished, file).toMatchObject({ code: 0 });
      expect(await read(`${file}/moved`), file).toBe('é');
    }));

  test.each(['revoked', 'unreachable'])('notices while it waits that its lease is %s', (fault) =>
    withEach(async (file, lock) => {
      const name = `${file}/${fault}`;
      const proxy = await startProxy(fault === 'revoked' ? () => 'pass' : freezeAfterLock());
      const { printed, finished } = lock(proxy.url, name);
      await expect.poll(() => printed.stdout, { message: file }).toContain('fencing token');
      if (fault === 'revoked') {
        const { holder } = (await cluster.request('GET', `/v1/locks/${name}`)).json() as { holder: { lease: string } };
        await cluster.request('DELETE', `/v1/leases/${holder.lease}`);
      }
      expect(await finished, file).toMatchObject({ code: 1, stderr: 'The lock was lost, so nothing was written.\n' });
    }),
  );
});

test('both programs, and curl -L with a token, work on a secure cluster', async () => {
  const secure = await startCluster({ nodes: 2, partitions: 1, secure: true });
  onTestFinished(() => secure.close());
  const [url, ca] = [await followerOf(secure), join(secure.dataRoot, 'ca.pem')];
  const variables = { FLOTILLA_TOKEN: secure.token, SSL_CERT_FILE: ca, CURL_CA_BUNDLE: ca };
  for (const { interpreter, file } of programs) {
    const { finished } = start(interpreter, [join(docs, 'examples', file), url, 'increment', 'n'], variables);
    expect(await finished).toMatchObject({ code: 0, stderr: '' });
  }
  const curl = start('curl', ['-sL', '-H', `Authorization: Bearer ${secure.token}`, `${url}/v1/kv/n`], variables);
  expect((await curl.finished).stdout).toBe('2');
});

async function followerOf(members: TestCluster): Promise<string> {
  const leader = await members.leaderOf(1);
  return members.nodes.find((node) => node !== leader)!.url;
}

async function read(key: string): Promise<string> {
  return (await cluster.request('GET', `/v1/kv/${encodeURIComponent(key)}?route=forward`)).text();
}

async function write(key: string, body: string): Promise<void> {
  expect((await cluster.request('PUT', `/v1/kv/${key}?route=forward`, { body })).status).toBeLessThan(300);
}

type Started = ReturnType<typeof start>;

function start(command: string, words: readonly string[], variables: Readonly<Record<string, string>> = {}) {
  // In a process group of its own, so that the test can also end a script's commands.
  const child = spawn(command, words, {
    // Go keeps its build cache in the home directory.
    env: { PATH: process.env['PATH'], HOME: homedir(), LC_ALL: 'C.UTF-8', ...variables },
    detached: true,
  });
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].setEncoding('utf8').on('data', (text: string) => (printed[name] += text));
  }
  const finished = once(child, 'close').then(() => ({ code: child.exitCode, ...printed }));
  onTestFinished(async () => {
    if (child.exitCode === null) process.kill(-child.pid!, 'SIGTERM');
    await finished;
  });
  return { stdin: child.stdin, printed, finished };
}

/** With `lose`, the node serves the request, and the client's connection closes in place of the response. */
type Fate = 'pass' | 'lose';

/** Passes requests up to the first one for a lock, and then never responds again. */
function freezeAfterLock(): (request: IncomingMessage) => Fate | Promise<Fate> {
  let isFrozen = false;
  return ({ url }) => {
    if (isFrozen) return new Promise(() => undefined);
    isFrozen = url!.startsWith('/v1/locks/');
    return 'pass';
  };
}

/** Stands in front of a follower, and records the statuses of its responses. */
async function startProxy(fateOf: (request: IncomingMessage) => Fate | Promise<Fate>) {
  const follower = await followerOf(cluster);
  const served: { request: IncomingMessage; status: number }[] = [];
  const server = createServer((request, response) => {
    void Promise.all([buffer(request), fateOf(request)]).then(([body, fate]) => {
      const { method, headers, url: path } = request;
      const upstream = httpRequest(follower, { method, headers, path, agent: false }, (reply) => {
        served.push({ request, status: reply.statusCode! });
        if (fate === 'lose') response.destroy();
        else reply.pipe(response.writeHead(reply.statusCode!, reply.headers));
      });
      response.on('close', () => upstream.destroy());
      upstream.on('error', () => response.destroy()).end(body);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () => server.close().closeAllConnections(),
    cutConnections: () => server.closeAllConnections(),
    statuses: (method: string, path = '/') =>
      served
        .filter(({ request }) => request.method === method && request.url!.startsWith(path))
        .map(({ status }) => status),
  };
}
