/** Nothing outside the data path stops a node: not its output, its metrics, its console or their readers. */
import { execFileSync, spawn, spawnSync, type ChildProcess, type StdioOptions } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, cpSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { freePortBlock } from '../../../src/testing/ports.ts';
import { Fifo } from '../../base/fifo.ts';
import { program } from '../../cli/program.ts';
import { parseExposition, valueOf } from '../../server/metrics/exposition.ts';

const repository = fileURLToPath(new URL('../../..', import.meta.url));
const root = mkdtempSync(join(tmpdir(), 'flotilla-outputs-'));
afterAll(() => rmSync(root, { recursive: true }));

/** Node's arguments that run `code` in the node's process whenever it gets SIGUSR2. */
const onSignal = (code: string): string[] => [
  '--import',
  `data:text/javascript,${encodeURIComponent(`process.on('SIGUSR2', () => { ${code} })`)}`,
];
const flood = onSignal(`for (let n = 0; n < 3000; n += 1) process.emitWarning('x'.repeat(1000));`);

async function plan(script = program) {
  // `dev` chooses this peer port too.
  const http = await freePortBlock([0, 100]);
  const peer = http + 100;
  const directory = mkdtempSync(join(root, 'node-'));
  const ports = ['--set', `http.port=${http}`, '--set', `peer.port=${peer}`];
  const words = [script, 'start', '--data', join(directory, 'data'), ...ports];
  const request = (path: string, init: RequestInit = {}): Promise<Response> =>
    fetch(`http://127.0.0.1:${http}${path}`, { ...init, signal: AbortSignal.timeout(60_000) });
  const put = async (): Promise<boolean> => (await request('/v1/kv/k', { method: 'PUT', body: 'v' })).ok;
  return {
    http,
    directory,
    words,
    request,
    serves: () => expect.poll(put).toBe(true),
    dropped: async () =>
      valueOf(parseExposition(await (await request('/metrics')).text()), 'flotilla_log_lines_dropped_total'),
  };
}

function run(words: readonly string[], stdio: StdioOptions, command = process.execPath): ChildProcess {
  const child = spawn(command, words, { stdio });
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

const exits = (child: ChildProcess, code: number) => expect.poll(() => child.exitCode).toBe(code);

async function stops(child: ChildProcess): Promise<void> {
  child.kill('SIGTERM');
  await exits(child, 0);
}

function fullPipe(): Fifo {
  const fifo = new Fifo();
  fifo.fill();
  return fifo;
}

function opened(path: string, flags: string): number {
  const fd = openSync(path, flags);
  onTestFinished(() => closeSync(fd));
  return fd;
}

describe('a node starts, serves and stops with its output on', () => {
  it.each([
    ['a full pipe', () => fullPipe().writer],
    ['a full disk', () => opened('/dev/full', 'w')],
    ['a descriptor that is not writable', () => opened('/dev/null', 'r')],
  ])('%s', async (_, open) => {
    const node = await plan();
    const fd = open();
    const child = run([...flood, ...node.words], ['ignore', fd, fd]);
    await node.serves();
    child.kill('SIGUSR2');
    await expect.poll(node.dropped).toBeGreaterThan(1000);
    await node.serves();
    await stops(child);
  });

  it('closed descriptors', async () => {
    const node = await plan();
    const child = run(['-c', 'exec "$@" >&- 2>&-', 'sh', process.execPath, ...node.words], 'ignore', 'sh');
    await node.serves();
    await stops(child);
  });

  it('a pipe that another process makes blocking again', async () => {
    const node = await plan();
    const { writer } = fullPipe();
    const child = run(node.words, ['ignore', writer, writer]);
    await node.serves();
    // A spawn clears O_NONBLOCK, which all holders of the pipe share.
    execFileSync('true', { stdio: ['ignore', writer, writer] });
    await stops(child);
  });

  it.skipIf(spawnSync('script', ['-V']).error !== undefined)('a stopped terminal', async () => {
    const node = await plan();
    const pidFile = join(node.directory, 'pid');
    const command = `read line; echo $$ >${pidFile}; exec ${process.execPath} ${node.words.join(' ')}`;
    const terminal = run(['-qec', command, '/dev/null'], ['pipe', 'ignore', 'ignore'], 'script');
    const controlS = '\u0013';
    terminal.stdin!.write(`${controlS}\n`);
    await node.serves();
    process.kill(Number(readFileSync(pidFile, 'utf8')), 'SIGTERM');
    await exits(terminal, 0);
  });
});

it('a node reports the lines that it dropped once its socket is read again', async () => {
  const node = await plan();
  const child = run([...flood, ...node.words, '--set', 'logLevel=error'], ['ignore', 'ignore', 'pipe']);
  await node.serves();
  child.kill('SIGUSR2');
  await expect.poll(node.dropped).toBeGreaterThan(1000);
  const dropped = await node.dropped();
  let log = '';
  child.stderr!.on('data', (chunk: Buffer) => (log += chunk.toString()));
  await expect.poll(() => log.slice(-200)).toContain('has recovered');
  expect(JSON.parse(log.trimEnd().split('\n').at(-1)!)).toMatchObject({ level: 40, dropped });
});

it('the line about a fatal error arrives after a backlog', async () => {
  const node = await plan();
  const crash = onSignal(
    `for (let n = 0; n < 3000; n += 1) console.error('x'.repeat(1000)); throw new Error('a bug');`,
  );
  const child = run([...crash, ...node.words], ['ignore', 'ignore', 'pipe']);
  let log = '';
  child.stderr!.on('data', (chunk: Buffer) => (log += chunk.toString()));
  await node.serves();
  child.kill('SIGUSR2');
  expect(await once(child, 'close')).toEqual([70, null]);
  expect(log).toMatch(/^\{"level":60,.*"message":"a bug".*\}$/m);
});

it('a node with a bad configuration exits although its pipe is full', async () => {
  const { writer } = fullPipe();
  await exits(run([...(await plan()).words, '--set', 'logLevel=loud'], ['ignore', writer, writer]), 2);
});

it('flotilla dev serves and stops with its output on a full disk', async () => {
  const node = await plan();
  const full = opened('/dev/full', 'w');
  const words = [program, 'dev', '--nodes', '1', '--port', String(node.http), '--data', node.directory];
  const child = run(words, ['ignore', full, full]);
  await node.serves();
  await stops(child);
});

it('an embedded store works with its debug log on a full pipe', async () => {
  const code = `
    const { open } = await import(${JSON.stringify(join(repository, 'dist/lib/embedded.js'))});
    const store = await open(${JSON.stringify(join(root, 'embedded'))});
    await store.set('k', 'v');
    await store.close();`;
  const words = ['NODE_DEBUG=flotilla', process.execPath, '--input-type=module', '-e', code];
  await exits(run(words, ['ignore', 'ignore', fullPipe().writer], 'env'), 0);
});

it('a node serves and stops while it cannot measure its memory, and a scraper and a browser read nothing', async () => {
  const node = await plan();
  const fail = onSignal(`process.memoryUsage.rss = () => { console.log('read'); throw new Error('EMFILE'); };`);
  const child = run([...fail, ...node.words, '--set', 'limits.drainTimeoutMs=200'], ['ignore', 'pipe', 'ignore']);
  let printed = '';
  child.stdout!.on('data', (chunk: Buffer) => (printed += chunk.toString()));
  await node.serves();
  child.kill('SIGUSR2');
  // The history's timer reads it first.
  await expect.poll(() => printed).toContain('read\n');
  for (const path of ['/metrics', '/v1/cluster/stats']) expect((await node.request(path)).status).toBe(200);

  for (const path of ['/metrics', '/openapi.json']) {
    const socket = connect(node.http, '127.0.0.1').on('error', () => undefined);
    onTestFinished(() => void socket.destroy());
    socket.write(`GET ${path} HTTP/1.1\r\nHost: 127.0.0.1:${node.http}\r\n\r\n`.repeat(300));
    await once(socket, 'readable');
  }
  await node.serves();
  await stops(child);
});

it('a node serves with missing or corrupt console files, and when a metrics collector throws', async () => {
  const copy = mkdtempSync(join(root, 'package-'));
  for (const part of ['package.json', 'dist/flotilla.js', 'dist/bundle']) {
    cpSync(join(repository, part), join(copy, part), { recursive: true });
  }
  symlinkSync(join(repository, 'node_modules'), join(copy, 'node_modules'));
  const node = await plan(join(copy, 'dist/flotilla.js'));
  const child = run([...onSignal(`process.cpuUsage = () => { throw new Error('broken'); };`), ...node.words], 'ignore');
  const status = async (): Promise<number> =>
    (await node.request('/', { headers: { 'Accept-Encoding': 'identity' } })).status;
  await node.serves();
  expect(await status()).toBe(500);
  cpSync(join(repository, 'dist/assets'), join(copy, 'dist/assets'), { recursive: true });
  writeFileSync(join(copy, 'dist/assets/console.html.gz'), 'not gzip');
  expect(await status()).toBe(500);
  child.kill('SIGUSR2');
  await expect.poll(async () => (await node.request('/metrics')).status).toBe(500);
  await node.serves();
  await stops(child);
});
