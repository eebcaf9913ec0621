/** `flotilla del`, the scope of other changes, and the messages for a missing key and an invalid transaction. */
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { deleteSurplus, findSurplus } from '../../src/libraries/import-export/prune.ts';
import { queue } from '../../src/libraries/queue/queue.ts';
import { startCluster, type TestCluster } from '../start-cluster.ts';
import { ok, refusal, startStub } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';
import { program, run, start, type Finished } from './program.ts';

let cluster: TestCluster;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 4 });
  store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

interface Setting {
  /** The streams that are a terminal. */
  readonly terminal?: readonly string[];
  readonly input?: string;
  readonly server?: string;
}

function flotilla(words: readonly string[], setting: Setting = {}): Promise<Finished> {
  const { terminal = [], input = '', server = cluster.nodes[0]!.url } = setting;
  const NODE_OPTIONS = `--import=data:text/javascript,${terminal.map((name) => `process.${name}.isTTY=true;`).join('')}`;
  const options = { environment: { FLOTILLA_SERVER: server, NODE_OPTIONS }, input, detached: true };
  return (terminal.length > 0 ? run : runInProcess)([...words, '--timeout', '30s'], options);
}

const terminal = ['stdin', 'stdout', 'stderr'];
const setAll = (...keys: string[]) => Promise.all(keys.map((key) => store.set(key, 'v')));

describe('several keys', () => {
  it('are all deleted, each once', async () => {
    const keys = Array.from({ length: 600 }, (_, n) => `many/${n}`);
    await setAll(...keys, 'many/kept');
    expect(await flotilla(['del', ...keys, 'many/0'])).toEqual({ code: 0, stdout: 'deleted 600 keys\n', stderr: '' });
    expect(await store.count('many/')).toBe(1);
  });

  it('are deleted despite a missing one, which is reported', async () => {
    await setAll('some/1', 'some/3');
    const { code, stdout, stderr } = await flotilla(['del', 'some/1', 'some/2', 'some/3', '--json']);
    expect([code, stderr]).toEqual([3, 'flotilla: nothing is stored under "some/2"\n']);
    expect(JSON.parse(`[${stdout.trimEnd().replaceAll('\n', ',')}]`)).toMatchObject([
      { key: 'some/1', deleted: true },
      { key: 'some/3', deleted: true },
    ]);
  });

  it('report what was deleted when one fails', async () => {
    await setAll('partly');
    const { code, stdout, stderr } = await flotilla(['del', 'k'.repeat(2000), 'partly']);
    expect([code, stdout]).toEqual([2, 'deleted 1 key\n']);
    expect(stderr).toContain('1024');
  });

  it.each([[['b', '--if-match', '*']], [['b', '--prefix']], [['']], [['--dry-run', '--if-match', '*']]])(
    'del guarded %j is refused before any delete',
    async (words) => {
      await setAll('guarded');
      expect(await flotilla(['del', 'guarded', ...words])).toMatchObject({ code: 2, stdout: '' });
      expect(await store.has('guarded')).toBe(true);
    },
  );
});

describe('a prefix delete', () => {
  const words = ['del', '--prefix', 'c'];
  const question = 'Delete 2 keys with the prefix "c" ("c/a" to "config/x")? [y/N] ';

  it.each<[string[], Setting, string]>([
    [[], { terminal, input: 'Y\n' }, question],
    [['--yes'], { terminal }, ''],
    [[], { terminal: ['stdout', 'stderr'] }, ''],
  ])('with %j and %j deletes', async (flags, setting, asked) => {
    await setAll('c/a', 'config/x');
    const stdout = `${asked}deleted 2 keys\n`;
    expect(await flotilla([...words, ...flags], setting)).toEqual({ code: 0, stdout, stderr: '' });
  });

  /** The question waits for 20 s. */
  const shortenWaits = `
    const { timeout } = AbortSignal;
    AbortSignal.timeout = (ms) => timeout(ms === 20_000 ? ms / 20 : ms);`;
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(shortenWaits)}`;

  const unanswered = /\[y\/N\][^]*there was no answer. In a script, pass --yes[^]*code 1/;

  // `script` provides a terminal, as `ssh -t` does, and nothing is ever typed on it.
  it.concurrent.for([
    ['a script', 'sh -c', '', unanswered, 1],
    ['a command typed at a shell', 'bash --norc -ic', '', unanswered, 1],
    ['a background job', 'bash --norc -ic', '& wait $!', /^[^?]*deleted 1 key[^]*code 0/, 0],
  ] as const)('never waits forever in %s', async ([name, shell, suffix, output, left], { expect, onTestFinished }) => {
    const prefix = `unattended/${name.replaceAll(' ', '-')}/`;
    await setAll(`${prefix}key`);
    const command = `${process.execPath} dist/flotilla.js del --prefix ${prefix} --timeout 30s ${suffix}; echo code $?`;
    const terminal = spawn('script', ['-qc', `${shell} '${command}'`, '/dev/null'], {
      cwd: fileURLToPath(new URL('../..', import.meta.url)),
      env: { ...process.env, FLOTILLA_SERVER: cluster.nodes[0]!.url, npm_command: '', NODE_OPTIONS },
    });
    onTestFinished(() => void terminal.kill('SIGKILL'));
    expect(await text(terminal.stdout)).toMatch(output);
    expect(await store.count(prefix)).toBe(left);
  });

  it.each([
    ['del --prefix redirected/ | cat >log', 'Delete 1 key'],
    ['del --prefix redirected/ >log', 'Delete 1 key'],
    ['del --prefix redirected/ >log 2>&1', 'Delete 1 key'],
    ['queue clear redirected-jobs --state waiting >log', 'Delete 1 waiting job'],
    ['import redirected.jsonl --prefix redirected/ --prune >log 2>&1', 'deletes 1 other key'],
  ])('"%s" asks on the terminal', async (line, asked) => {
    const jobs = queue(store, 'redirected-jobs');
    await Promise.all([setAll('redirected/key'), jobs.add(0, { id: 'job', replace: true })]);
    writeFileSync(join(cluster.dataRoot, 'redirected.jsonl'), '{"key":"redirected/new","value":"v"}');
    const terminal = spawn('script', ['-qc', `${process.execPath} ${program} --timeout 30s ${line}`, '/dev/null'], {
      cwd: cluster.dataRoot,
      env: { ...process.env, FLOTILLA_SERVER: cluster.nodes[0]!.url },
    });
    onTestFinished(() => void terminal.kill('SIGKILL'));
    terminal.stdin.write('n\n');
    expect(await text(terminal.stdout)).toMatch(new RegExp(`${asked}.*\\[y/N\\]`));
    expect(readFileSync(join(cluster.dataRoot, 'log'), 'utf8')).not.toContain('[y/N]');
    expect([await store.has('redirected/key'), (await jobs.counts()).waiting]).toEqual([true, 1]);
  });

  it('does not ask if there is no key', async () => {
    expect((await flotilla(['del', '--prefix', 'none'], { terminal })).stdout).toBe('deleted 0 keys\n');
  });

  it.each(['\n', 'yesterday\n'])('deletes nothing after the answer %j', async (input) => {
    await setAll('c/a', 'config/x');
    const stderr = 'flotilla: Nothing was changed.\n';
    expect(await flotilla(words, { terminal, input })).toEqual({ code: 1, stdout: question, stderr });
    expect(await store.count('c')).toBe(2);
  });

  it('only counts with --dry-run, as does a delete of keys', async () => {
    await setAll('c/a', 'config/x');
    expect((await flotilla([...words, '--dry-run'], { terminal })).stdout).toBe('would delete 2 keys\n');
    const { stdout } = await flotilla([...words, '--dry-run', '--json']);
    expect(JSON.parse(stdout)).toEqual({ prefix: 'c', count: 2, dryRun: true });
    expect(await flotilla(['del', 'c/a', 'c/b', '--dry-run'])).toMatchObject({
      code: 3,
      stdout: 'would delete 1 key\n',
    });
    expect(await store.count('c')).toBe(2);
  });

  it('needs --yes if the token may not read', async () => {
    const stub = await startStub(({ method }) => (method === 'DELETE' ? ok({ deleted: 5 }) : refusal('forbidden')));
    onTestFinished(() => stub.close());
    const { code, stdout, stderr } = await flotilla(words, { server: stub.url, terminal, input: 'yes\n' });
    expect([code, stdout, stderr]).toEqual([6, '', expect.stringContaining('pass --yes')]);
    expect((await flotilla([...words, '--yes'], { server: stub.url })).stdout).toBe('deleted 5 keys\n');
  });
});

describe('what is written during a question', () => {
  async function confirmAfter(words: readonly string[], meanwhile: () => Promise<unknown>): Promise<Finished> {
    const NODE_OPTIONS = '--import=data:text/javascript,process.stdin.isTTY=process.stdout.isTTY=true';
    const environment = { FLOTILLA_SERVER: cluster.nodes[0]!.url, NODE_OPTIONS };
    const running = start([...words, '--timeout', '30s'], { environment, detached: true, interactive: true });
    await running.prints(/\[y\/N\]/);
    await meanwhile();
    running.child.stdin?.end('y\n');
    return running.finished;
  }

  /** Answers after one of the two counted keys was rewritten, and a third key was created. */
  async function deleteBesideWriter(command: string, flags: readonly string[]) {
    const prefix = `asked/${command}${flags.join('')}/`;
    const file = join(cluster.dataRoot, 'asked.jsonl');
    writeFileSync(file, JSON.stringify({ key: `${prefix}imported`, value: 'v' }));
    const keys = ['shown', 'rewritten', 'new'].map((name) => prefix + name);
    await setAll(...keys.slice(0, 2));
    const words = [command, '--prefix', prefix, ...flags, ...(command === 'import' ? [file, '--prune'] : [])];
    const finished = await confirmAfter(words, () => setAll(...keys.slice(1)));
    return { ...finished, exist: await Promise.all(keys.map((key) => store.has(key))) };
  }

  it.each<[string, string[], number]>([
    ['del', [], 4],
    ['del', ['--keep-changed'], 0],
    ['import', [], 4],
    ['import', ['--keep-changed'], 0],
  ])('is kept by %s %j, which exits with %i', async (command, flags, exitCode) => {
    const { code, stdout, stderr, exist } = await deleteBesideWriter(command, flags);
    expect(exist).toEqual([false, true, true]);
    expect([code, stdout]).toEqual([exitCode, expect.stringContaining('deleted 1')]);
    expect(stderr).toContain('kept 2 keys that changed after the count');
  });

  it.each(['del', 'import'])('is counted in the JSON of %s if it is kept', async (command) => {
    const { stdout } = await deleteBesideWriter(command, ['--keep-changed', '--json']);
    expect(JSON.parse(stdout.slice(stdout.indexOf('{')))).toMatchObject({ deleted: 1, kept: 2 });
  });

  it('is kept with --keep-changed even if it is written just before its delete', async () => {
    const prefix = 'raced/';
    await setAll(`${prefix}rewritten`);
    const surplus = await findSurplus(store, { prefix, keepChanged: true });
    const remove = store.delete.bind(store);
    vi.spyOn(store, 'delete').mockImplementationOnce(async (key, options) => {
      await store.set(key, 'newer');
      return remove(key, options);
    });
    expect(await deleteSurplus(store, surplus)).toEqual({ deleted: 0, kept: 1 });
  });

  it('is kept by queue clear, and the exit code says so', async () => {
    const jobs = queue(store, 'asked-jobs');
    await jobs.add(0, { id: 'shown' });
    await jobs.add(1, { id: 'replaced' });
    const words = ['queue', 'clear', 'asked-jobs', '--state', 'waiting'];
    const { code, stdout } = await confirmAfter(words, async () => {
      await jobs.add(2, { id: 'new' });
      await jobs.add(3, { id: 'replaced', replace: true });
    });
    expect(stdout).toMatch(/Delete 2 waiting jobs .* deleted 1 waiting job\n/);
    expect([code, await jobs.get('replaced')]).toMatchObject([4, { data: 3 }]);
    expect(await jobs.get('new')).toMatchObject({ state: 'waiting' });
  });
});

it.each([
  [['import', '-', '--prefix', '', '--prune', '--yes']],
  [['import', '-', '--prefix', 'unset/', '--into', '', '--prune', '--yes']],
  [['import', '-', '--prefix', '']],
  [['import', '-', '--into', '']],
  [['import', '.', '--prefix', '']],
  [['import', '.', '--prefix', '', '--into', 'unset/copy/']],
  [['import', '.', '--into', '']],
  [['import', '-', '--into', '--dry-run']],
  [['import', '-', '--at', '']],
  [['import', '-', '--cluster', '']],
  [['del', '--prefix', '']],
  [['del', '--prefix', '--yes']],
  [['del', 'unset/key', '--if-match', '']],
  [['put', 'unset/key', 'other', '--if-match', '']],
  [['put', 'unset/key', 'other', '--if-none-match', '']],
  [['put', 'unset/key', 'other', '--ttl', '']],
  [['put', 'unset/key', 'other', '--lease', '']],
  [['queue', 'add', 'unset', '1', '--id', '']],
  [['queue', 'add', 'unset', '1', '--key', '']],
  [['queue', 'clear', '', '--state', 'waiting']],
  [['lease', 'revoke', '--owner', '']],
  [['partition', 'cancel', '']],
  [['cert', 'renew', '']],
  [['token', 'create', 'unset', '--role', 'monitor', '--ttl', '']],
])('an unset variable in %j is refused', async (words) => {
  await store.deletePrefix('unset/');
  const { etag } = await store.set('unset/key', 'v');
  const input = JSON.stringify({ key: 'unset/key', value: 'old' });
  expect(await flotilla(words, { input })).toMatchObject({ code: 2, stdout: '' });
  expect([await store.count('unset/'), (await store.get('unset/key'))?.etag]).toEqual([1, etag]);
});

it.each<[string[], Setting, string]>([
  [['get', 'c/'], {}, 'flotilla scan c/'],
  [['del', 'user:*'], {}, 'flotilla scan user:'],
  [['touch', "it's/", '1h'], {}, String.raw`flotilla scan 'it'\''s/'`],
  [['get', 'conf'], { terminal }, 'flotilla scan conf'],
])('the message of %j for a missing key points to scan', async (words, setting, command) => {
  const { code, stderr } = await flotilla(words, setting);
  const advice = `To list the keys with a prefix, run: ${command}`;
  expect([code, stderr]).toEqual([3, `flotilla: there is no key ${JSON.stringify(words[1])}. ${advice}\n`]);
});

it.each<[object, string]>([
  [{ then: [{ op: 'put', key: 'k', value: { a: 1 } }] }, 'value must be a JSON string'],
  [{ compare: [{ key: 5, exists: true }] }, 'key must be a JSON string'],
  [{ then: [{ op: 'increment', key: 'k', by: 'one' }] }, 'by must be an integer'],
  [{ then: [{ op: 'increment', key: 'k', by: 1.5 }] }, 'by must be an integer'],
  [{ then: [{ op: 'put', key: 'k', value: '', lease: 5 }] }, 'lease must be the id of a lease'],
  [{ then: [{ op: 'put', key: 'k', value: '\ud800' }] }, 'valid Unicode'],
])('txn explains %j in terms of JSON', async (transaction, message) => {
  const { code, stderr } = await flotilla(['txn', JSON.stringify(transaction)]);
  expect([code, stderr]).toEqual([2, expect.stringContaining(message)]);
  expect(stderr).not.toMatch(/Uint8Array|bigint|store\./);
});

it.each([
  [['import', '-', '--prefix', 'a/'], '--prune'],
  [['del', 'key'], '--prefix'],
])('%j refuses --keep-changed without %s, because it would keep nothing', async (words, needed) => {
  const { code, stderr } = await flotilla([...words, '--keep-changed']);
  expect([code, stderr]).toEqual([2, expect.stringContaining(`--keep-changed needs ${needed}`)]);
});
