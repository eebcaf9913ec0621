/** `flotilla watch PREFIX -- COMMAND`, run as a user runs it against a scripted node. */
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readEnvironment } from '../../src/config/environment.ts';
import {
  bookmark,
  ended,
  put,
  refusal,
  startStub,
  transaction,
  watched,
  type StubNode,
  type StubStream,
} from '../client/support/stub-node.ts';
import { skipWithout } from '../system.ts';
import { run, start, type Running, type StartOptions } from './program.ts';

const isWindows = process.platform === 'win32';
const told = { revision: 8, etag: '"1-8"', partition: 2 };
const twoPuts = [bookmark('c0'), put('a', '1', 'c1'), put('b', '2', 'c2')];
/** Ends the watch once it has handled the events before. */
const expired = ended('cursor_expired');
const expiredNotice = 'flotilla: The stub says cursor_expired.\n';

const script = (source: string): string[] => [process.execPath, '-e', source];
const printKey = script('console.log(process.env.FLOTILLA_EVENT_KEY)');

/** Serves one stream to each watch request. */
async function stub(...streams: StubStream[]): Promise<StubNode> {
  const node = await startStub(({ url }) => (url.pathname === '/v1/watch' ? streams.shift() : refusal('not_found')));
  onTestFinished(() => node.close());
  return node;
}

function watch(node: StubNode, words: readonly string[], options?: StartOptions): Running {
  const running = start(['watch', '--server', node.url, ...words], options);
  onTestFinished(() => void running.child.kill('SIGKILL'));
  return running;
}

describe('the event', () => {
  const describeEvent = script(`
    const own = Object.entries(process.env).filter(([name]) => name.startsWith('FLOTILLA_'));
    const input = require('node:crypto').createHash('sha256').update(fs.readFileSync(0)).digest('hex');
    console.log(JSON.stringify({ environment: Object.fromEntries(own), input }));
  `);
  const digest = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex');
  const base64 = (text: string): string => Buffer.from(text).toString('base64');

  it('is in the environment, with the exact value on standard input', async () => {
    const key = 'a\n$(exit 1) `b` "%PATH%" é';
    const value = randomBytes(1024 * 1024);
    const stored = { valueBase64: value.toString('base64'), contentType: 'image/png' };
    const node = await stub(
      watched([
        bookmark('c0'),
        { event: 'put', cursor: 'c1', data: { key, ...stored, ...told } },
        { event: 'delete', cursor: 'c2', data: { key: 'a\0b', ...told } },
        { event: 'expire', cursor: 'c3', data: { keyBase64: '/w==', ...told } },
        expired,
      ]),
    );
    const outer = { FLOTILLA_EVENT_KEY: 'outer', FLOTILLA_EVENT_CONTENT_TYPE: 'outer' };
    const { stdout, stderr } = await watch(node, ['', '--', ...describeEvent], { environment: outer }).finished;
    const seen = stdout.split(/(?<=\n)/).map((line) => JSON.parse(line) as { environment: Record<string, string> });
    const variables = (type: string, keyBase64: string, cursor: string): object => ({
      FLOTILLA_EVENT_TYPE: type,
      FLOTILLA_EVENT_KEY_BASE64: keyBase64,
      FLOTILLA_EVENT_REVISION: '8',
      FLOTILLA_EVENT_ETAG: '"1-8"',
      FLOTILLA_EVENT_CURSOR: cursor,
    });
    const ofPut = { FLOTILLA_EVENT_KEY: key, FLOTILLA_EVENT_CONTENT_TYPE: 'image/png' };
    expect(seen).toEqual([
      { environment: { ...variables('put', base64(key), 'c1'), ...ofPut }, input: digest(value) },
      { environment: variables('delete', base64('a\0b'), 'c2'), input: digest('') },
      { environment: variables('expire', '/w==', 'c3'), input: digest('') },
    ]);
    expect(stderr.match(/cannot hold the key of .*"/g)).toEqual([
      'cannot hold the key of delete "a\\u0000b"',
      'cannot hold the key of expire "\\xff"',
    ]);
    // A node that the command starts neither takes a variable for a setting nor warns of it.
    expect(readEnvironment(seen[0]!.environment)).toEqual({
      values: new Map(),
      labels: [],
      empty: [],
      unknown: new Map(),
    });
  });

  it('is one line of JSON on standard input with --json', async () => {
    const removal = { event: 'delete', cursor: 'c1', data: { key: 'a', ...told } };
    const node = await stub(watched([bookmark('c0'), removal, bookmark('c2'), expired]));
    const { stdout } = await watch(node, ['', '--json', '--', ...script('process.stdin.pipe(process.stdout)')])
      .finished;
    expect(stdout).toBe(`${JSON.stringify(removal)}\n`);
  });

  it('need not be read', async () => {
    const node = await stub(watched([put('a', 'v'.repeat(1024 * 1024), 'c1'), put('b', '', 'c2'), expired]));
    const ran = await watch(node, ['', '--', ...printKey]).finished;
    expect(ran).toEqual({ code: 1, stdout: 'a\nb\n', stderr: expiredNotice });
  });
});

describe('the runs', () => {
  it('follow one another in order, across a broken connection', async () => {
    const keys = Array.from({ length: 12 }, (_, index) => `k${index}`);
    const puts = keys.map((key) => put(key, '', `after-${key}`));
    const node = await stub(
      // The connection ends in the middle of a line.
      watched(puts.slice(0, 6), (response) => response.write('{"event":', () => response.socket?.end())),
      watched([...puts.slice(6), expired]),
    );
    const cwd = mkdtempSync(join(tmpdir(), 'flotilla-watch-'));
    onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
    const exclusive = script('fs.mkdirSync("busy"); console.log(process.env.FLOTILLA_EVENT_KEY); fs.rmdirSync("busy")');
    // More than ten runs would also make Node.js warn of a listener that each leaves.
    const ran = await watch(node, ['', '--', ...exclusive], { cwd }).finished;
    expect(ran).toEqual({ code: 1, stdout: `${keys.join('\n')}\n`, stderr: expiredNotice });
    const requests = node.requests.filter(({ url }) => url.pathname === '/v1/watch');
    expect(requests.map(({ headers }) => headers['last-event-id'])).toEqual([undefined, 'after-k5']);
  });

  it('end at a failure, with its exit code and the cursor before the change', async () => {
    const failing = script('process.exitCode = process.env.FLOTILLA_EVENT_KEY === "b" ? 42 : 0');
    // A watch that read ahead of its command would report the end of this stream.
    const node = await stub(watched([...twoPuts, put('c', '3', 'c3'), expired]));
    expect(await watch(node, ['', '--', ...failing]).finished).toMatchObject({
      code: 42,
      stderr:
        'flotilla: the command failed with exit code 42 for put "b". Resuming repeats this change.\n' +
        'flotilla: go on with --from c1\n',
    });
  });

  it('do not begin if the command is missing', async () => {
    const node = await stub();
    const ran = await run(['watch', '--server', node.url, 'p', '--', 'no-such-program']);
    const stderr = 'flotilla: cannot run "no-such-program": command not found.\n';
    expect(ran).toEqual({ code: 127, stdout: '', stderr });
    expect(node.requests).toEqual([]);
  });

  it('name the first line of a script whose interpreter is missing', async () => {
    skipWithout('a POSIX shell');
    const directory = mkdtempSync(join(tmpdir(), 'flotilla-watch-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    writeFileSync(join(directory, 'crlf.sh'), '#!/bin/sh\r\n', { mode: 0o755 });
    const { code, stderr } = await watch(await stub(watched(twoPuts)), ['', '--', join(directory, 'crlf.sh')]).finished;
    expect([code, stderr]).toEqual([127, expect.stringContaining('the interpreter in its first line was not found')]);
  });
});

describe('a transaction', () => {
  const transfer = transaction({ a: '1', b: null }, 'c1');
  const stream = watched([bookmark('c0'), transfer, transaction({ c: '3' }, 'c2'), expired]);
  const describeRun = script(`
    const { FLOTILLA_EVENT_TYPE, FLOTILLA_EVENT_KEY, FLOTILLA_EVENT_COUNT, FLOTILLA_EVENT_CURSOR } = process.env;
    const input = fs.readFileSync(0, 'utf8').trim();
    console.log(FLOTILLA_EVENT_TYPE, FLOTILLA_EVENT_KEY, FLOTILLA_EVENT_COUNT, FLOTILLA_EVENT_CURSOR, input);
  `);
  const askedFor = (node: StubNode) =>
    node.requests.find(({ url }) => url.pathname === '/v1/watch')?.url.searchParams.get('transactions');

  it('runs the command once, with the event as JSON, unless it has only one change', async () => {
    const node = await stub(stream);
    const environment = { FLOTILLA_EVENT_KEY: 'outer', FLOTILLA_EVENT_COUNT: 'outer' };
    const { stdout } = await watch(node, ['', '--', ...describeRun], { environment }).finished;
    expect(stdout).toBe(`transaction undefined 2 c1 ${JSON.stringify(transfer)}\nput c undefined c2 3\n`);
    expect(askedFor(node)).toBe('true');
  });

  it('is repeated as a whole if the command fails', async () => {
    expect(await watch(await stub(stream), ['', '--', ...script('process.exit(42)')]).finished).toMatchObject({
      code: 42,
      stderr:
        'flotilla: the command failed with exit code 42 for a transaction of 2 changes. Resuming repeats it.\n' +
        'flotilla: go on with --from c0\n',
    });
  });

  it('is not asked for with --no-transactions', async () => {
    const node = await stub(watched([...twoPuts, expired]));
    const { stdout } = await watch(node, ['', '--no-transactions', '--', ...printKey]).finished;
    expect([stdout, askedFor(node)]).toEqual(['a\nb\n', null]);
  });

  it('counts with all its changes in a burst', async () => {
    const { stdout } = await watch(await stub(stream), ['', '--coalesce', '--', ...describeRun]).finished;
    expect(stdout).toBe('put c 3 c2 3\n');
  });
});

describe('--coalesce', () => {
  const burst = [bookmark('c0'), ...Array.from({ length: 302 }, (_, at) => put(`k${at}`, '', `c${at + 1}`)), expired];

  it('runs the command once for a burst, with its last change', async () => {
    const command = script('console.log(process.env.FLOTILLA_EVENT_COUNT, process.env.FLOTILLA_EVENT_KEY)');
    const ran = await watch(await stub(watched(burst)), ['', '--coalesce', '--', ...command]).finished;
    expect(ran).toEqual({ code: 1, stdout: '302 k301\n', stderr: expiredNotice });
  });

  it('resumes before the whole burst if the command fails', async () => {
    const ran = await watch(await stub(watched(burst)), ['', '--coalesce', '--', ...script('process.exit(42)')])
      .finished;
    expect(ran).toMatchObject({
      code: 42,
      stderr:
        'flotilla: the command failed with exit code 42 for 302 changes. Resuming repeats them.\n' +
        'flotilla: go on with --from c0\n',
    });
  });

  it('ends after a failure although the stream is idle', async () => {
    const running = watch(await stub(watched(twoPuts)), ['', '--coalesce', '--', ...script('process.exit(42)')]);
    expect(await running.finished).toMatchObject({ code: 42 });
  });
});

describe.skipIf(isWindows)('signals, which Windows cannot send', () => {
  /** Its child holds standard output, so the watch's output closes only once both have ended. */
  const withChild = script(`
    process.on('SIGTERM', () => process.exit(0));
    const source = 'console.log("started"); setTimeout(() => {}, 60_000)';
    child_process.spawn(process.execPath, ['-e', source], { stdio: 'inherit' });
  `);

  it('report a killed command as a shell does', async () => {
    const node = await stub(watched([...twoPuts, expired]));
    const { code, stderr } = await watch(node, ['', '--', ...script('process.kill(process.pid, 9)')]).finished;
    expect({ code, last: stderr.split('\n').at(-2) }).toEqual({ code: 137, last: 'flotilla: go on with --from c0' });
  });

  it.each(['SIGINT', 'SIGTERM'] as const)(
    '%s stops the command and its child, and keeps the change',
    async (signal) => {
      const running = watch(await stub(watched(twoPuts)), ['', '--', ...withChild]);
      await running.prints(/started/);
      running.child.kill(signal);
      expect(await running.finished).toEqual({
        code: 0,
        stdout: 'started\n',
        stderr:
          'flotilla: stopped the command for put "a". Resuming repeats this change.\nflotilla: go on with --from c0\n',
      });
    },
  );

  it('SIGKILL leaves no process', async () => {
    const running = watch(await stub(watched(twoPuts)), ['', '--', ...withChild]);
    await running.prints(/started/);
    running.child.kill('SIGKILL');
    expect(await once(running.child, 'close')).toEqual([null, 'SIGKILL']);
  });
});
