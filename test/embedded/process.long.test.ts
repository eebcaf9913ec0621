/** What an embedded store leaves behind in its process, and how it meets the application's own files and libraries. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import Keyv from 'keyv';
import { expect, it, onTestFinished } from 'vitest';
import { KeyvFlotilla } from '../../src/libraries/adapters/keyv.ts';
import { FlotillaLevel } from '../../src/libraries/adapters/level.ts';
import { open } from '../../src/embedded/open.ts';
import { seededRandom } from '../seed.ts';
import { root, runModule, scratchDirectory, startModule } from './application.ts';

it.runIf(existsSync('/proc/self/task'))('leaks no thread or descriptor when it is opened and closed', async () => {
  const code = `
    import { readdirSync } from 'node:fs';
    const hasTable = () => readdirSync(directory + '/state').some((name) => name.endsWith('.ldb'));
    async function round() {
      const store = await open(directory, { timeoutMs: 30000 });
      await store.lock('held');
      // LevelDB starts a thread for its first table and never ends it, so the first round writes until there is one.
      for (let n = 0; n < 6 || !hasTable(); n += 1) {
        await store.set('key/' + n, crypto.getRandomValues(Buffer.alloc(65536)).toString('hex').repeat(8));
      }
      await store.close();
      return { threads: threads(), descriptors: readdirSync('/proc/self/fd').length };
    }
    const threads = () => readdirSync('/proc/self/task')`;
  const application = await startModule(code, scratchDirectory());
  onTestFinished(() => application.kill());
  const first = (await application.ask('round()')) as { threads: string[]; descriptors: number };
  const newThreads = async () =>
    ((await application.ask('threads()')) as string[]).filter((id) => !first.threads.includes(id));
  for (let round = 0; round < 3; round += 1) {
    expect(await application.ask('round()')).toMatchObject({ descriptors: first.descriptors });
    // The kernel may list a thread for a moment after it has been joined.
    await expect.poll(newThreads).toEqual([]);
  }
  application.child.stdin.end();
  expect(await application.exited).toMatchObject({ code: 0, stderr: '' });
});

it('exits with code 0 in the middle of writes and listings', async () => {
  // The addon copies this unused bound, so the node's thread spends most of its time creating iterators.
  const preload = join(scratchDirectory(), 'slow-iterators.cjs');
  writeFileSync(
    preload,
    `const binding = require(${JSON.stringify(join(root, 'node_modules/classic-level/binding.js'))});
    const [init, lt] = [binding.iterator_init, Buffer.alloc(16 * 1024 * 1024, 255)];
    binding.iterator_init = (db, state, options, snapshot) => init(db, state, { ...options, lt }, snapshot);`,
  );
  const code = (delaysMs: readonly number[]): string => `
    const store = await open(directory, { timeoutMs: 30000 });
    await Promise.all(Array.from({ length: 300 }, (_, n) => store.set('key/' + n, '')));
    const repeat = async (work) => { for (let n = 0; ; n += 1) await work(n); };
    for (let caller = 0; caller < 8; caller += 1) {
      repeat(async (n) => {
        for await (const _ of store.scan({ prefix: 'key/', limit: 300, pageSize: 300 }));
        if (n === 1) setTimeout(() => process.exit(0), ${JSON.stringify(delaysMs)}[caller]);
      });
    }
    repeat((n) => store.set('other/' + n, 'x'.repeat(1000)));`;
  const env = { NODE_OPTIONS: `--require ${JSON.stringify(preload)}` };
  const random = seededRandom('exit-delays');
  for (let round = 0; round < 5; round += 1) {
    const delaysMs = Array.from({ length: 8 }, () => random.between(0, 50));
    const { exited } = runModule(code(delaysMs), scratchDirectory(), { env });
    expect(await exited).toEqual({ code: 0, stdout: '', stderr: '' });
  }
});

it.each(['log/app.log', 'state/ui.json', 'lock', 'lock/app.pid', 'embedded/logo.png', 'map.json', 'identity.json'])(
  "names the collision with the application's %s, and changes nothing",
  async (file) => {
    const directory = scratchDirectory();
    mkdirSync(dirname(join(directory, file)), { recursive: true });
    writeFileSync(join(directory, file), '{}');
    const before = readdirSync(directory, { recursive: true });
    const message = expect.stringContaining(`holds ${file}, but the store needs ${file.split('/')[0]}`) as string;
    await expect(open(directory)).rejects.toMatchObject({ code: 'storage_failed', message });
    expect(readdirSync(directory, { recursive: true })).toEqual(before);
  },
);

it('serves Keyv and Level, which leave it open', async () => {
  const opening = open();
  expect(() => new KeyvFlotilla(opening as never)).toThrow('The store is a promise');
  const store = await opening;
  onTestFinished(() => store.close());
  const keyv = new Keyv(new KeyvFlotilla(store.namespace('cache/')));
  const level = new FlotillaLevel(store, { namespace: 'shop' });
  await keyv.set('a', 1);
  await level.put('b', '2');
  await level.close();
  await level.open();
  expect([await keyv.get('a'), await level.iterator().all()]).toEqual([1, [['b', '2']]]);
  await Promise.all([keyv.disconnect(), level.close()]);
  expect([await store.count({ prefix: 'cache/' }), await store.has('level/{shop}/b')]).toEqual([1, true]);
  expect(() => new FlotillaLevel(store, { namespace: 'shop', timeoutMs: 1 })).toThrow('timeoutMs cannot be used');
});
