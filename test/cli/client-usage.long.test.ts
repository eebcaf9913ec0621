/** Everyday use of the client commands against a real node. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../start-cluster.ts';
import { expectJson, expectProblem } from '../server/http/expect-response.ts';
import { send } from '../server/http/http-client.ts';
import { runInProcess } from './in-process.ts';
import { run, type Finished } from './program.ts';

let cluster: TestCluster;
let url: string;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 4 });
  url = cluster.nodes[0]!.url;
  store = connect(url, { timeoutMs: 30_000 });
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

const flotilla = (...words: string[]): Promise<Finished> =>
  runInProcess(words, { environment: { FLOTILLA_SERVER: url } });

describe('take a cursor, read, watch from the cursor', () => {
  const overHttp = async (prefix: string): Promise<string> => {
    const answer = await send(url, { path: `/v1/watch/cursor?prefix=${prefix}` });
    return (expectJson(answer, 'watchCursor') as { cursor: string }).cursor;
  };

  it.each<[string, (prefix: string) => Promise<string>]>([
    ['http', overHttp],
    ['client', (prefix) => store.watchCursor({ prefix })],
    ['command', async (prefix) => (await flotilla('cursor', prefix)).stdout.trimEnd()],
  ])('misses no write: %s', async (prefix, takeCursor) => {
    await store.set(`${prefix}/k`, 'before');
    const from = await takeCursor(prefix);
    expect((await store.get(`${prefix}/k`))?.text()).toBe('before');
    const { revision } = await store.set(`${prefix}/k`, 'between');
    const events = store.watch({ prefix, from })[Symbol.asyncIterator]();
    expect((await events.next()).value).toMatchObject({ type: 'put', revision });
    await events.return?.();
  });

  it('does not take a cursor from a cursor', async () => {
    expectProblem(await send(url, { path: `/v1/watch/cursor?from=${await overHttp('')}` }), 'invalid_request');
  });
});

describe('familiar spellings', () => {
  it('set, ls and delete', async () => {
    expect(await flotilla('set', 'alias/k', 'v')).toMatchObject({ code: 0 });
    expect(await flotilla('ls', '--prefix', 'alias/')).toMatchObject({ code: 0, stdout: 'alias/k\n' });
    expect(await flotilla('delete', 'alias/k')).toMatchObject({ code: 0, stdout: 'deleted\n' });
  });

  it.each([[['--prefix', 'old/']], [['old/', '--prefix']]])('del %j', async (words) => {
    await Promise.all(['old/1', 'old/2', 'older'].map((key) => store.set(key, 'v')));
    expect(await flotilla('del', ...words)).toEqual({ code: 0, stdout: 'deleted 2 keys\n', stderr: '' });
    expect(await store.get('older')).toBeDefined();
  });

  it.each([[[]], [['--prefix']], [['--prefix', '']], [['a', '--prefix', 'b']], [['--prefix', 'a', '--if-match', '*']]])(
    'del %j is a usage error',
    async (words) => {
      expect(await flotilla('del', ...words)).toMatchObject({ code: 2, stdout: '' });
    },
  );

  it('connection options before the command', async () => {
    await store.set('-k', 'v');
    const environment = { FLOTILLA_SERVER: 'not an address' };
    expect(await runInProcess(['--server', url, 'get', '--', '-k'], { environment })).toMatchObject({
      code: 0,
      stdout: 'v',
    });
    const { stdout } = await runInProcess([`--server=${url}`, 'node', '--json', 'ls'], { environment });
    expect(JSON.parse(stdout)).toHaveLength(1);
  });

  it('an ETag whose quotes the shell removed', async () => {
    const bare = (await store.set('guarded', 'v')).etag.slice(1, -1);
    expect(await flotilla('put', 'guarded', 'w', '--if-match', bare)).toMatchObject({ code: 0 });
    expect(await flotilla('del', 'guarded', '--if-match', bare)).toMatchObject({ code: 4 });
  });

  it('the default timeout as the help shows it', async () => {
    const [, shown = ''] = /--timeout[^(]*\(default:\s+(\S+)\)/.exec((await flotilla('status', '--help')).stdout) ?? [];
    expect(await flotilla('status', '--timeout', shown)).toMatchObject({ code: 0 });
  });
});

describe('control characters', () => {
  const [key, value] = ['tty/\u001b[2J\n', 'a\u009b\t\u202e\nb'];
  const NODE_OPTIONS = '--import=data:text/javascript,process.stdout.isTTY=true';
  const onTerminal = (...words: string[]) => run(words, { environment: { FLOTILLA_SERVER: url, NODE_OPTIONS } });
  beforeAll(async () => {
    await store.set(key, value);
  });

  it('are escaped on a terminal', async () => {
    const listed = await onTerminal('scan', 'tty/', '--values');
    expect(listed.stdout).toBe('tty/\\u001b[2J\\n\ta\\u009b\\t\\u202e\\nb\n');
    expect((await onTerminal('get', key)).stdout).toBe('a\\u009b\t\\u202e\nb\n');
  });

  it('are escaped in JSON without changing its meaning', async () => {
    const { stdout } = await onTerminal('get', key, '--json');
    expect(stdout).toMatch(/^[ -~]+\n$/);
    expect(JSON.parse(stdout)).toMatchObject({ key, value });
  });

  it('are escaped in messages', async () => {
    expect((await onTerminal('get', value)).stderr).toMatch(/^[ -~]+\n$/);
  });

  it('reach a pipe unchanged', async () => {
    expect((await flotilla('scan', 'tty/', '--values')).stdout).toBe(`${key}\t${value}\n`);
  });
});
