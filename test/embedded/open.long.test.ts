/** `open`: its directory, its effect on the application's process, and its failures. */
import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { FlotillaError, open, type OpenOptions, type Store } from '../../src/embedded/open.ts';
import { runModule, runNode, scratchDirectory } from './application.ts';

async function opened(directory?: string | URL, options?: OpenOptions): Promise<Store> {
  const store = await (directory === undefined ? open() : open(directory, options));
  onTestFinished(() => store.close());
  return store;
}

const modeOf = (...parts: string[]): number => statSync(join(...parts)).mode & 0o777;
const quiet = (stdout: string) => ({ code: 0, stdout, stderr: '' });

describe('a directory', () => {
  it('may have a long path with spaces, keeps its data, and is separate from others', async () => {
    const parent = join(scratchDirectory(), 'long ä '.repeat(30), '#100%'.repeat(40));
    const [one, other] = await Promise.all([opened(join(parent, 'one')), opened(join(parent, 'other'))]);
    await one.set('kept', 'one');
    await one.set('leased', 'one', { lease: await one.lease({ ttl: '1m' }) });
    expect(await other.get('kept')).toBeUndefined();
    await one.namespace('any/').close();
    const reopened = await opened(pathToFileURL(join(parent, 'one')));
    expect((await reopened.getMany(['kept', 'leased'])).map((entry) => entry?.text())).toEqual(['one', undefined]);
    expect(modeOf(parent, 'one')).toBe(0o700);
  });

  it.each([
    [[], 0o700],
    [['notes.txt'], 0o755],
  ])('that exists with the files %j is closed to other users', async (files, mode) => {
    const directory = scratchDirectory();
    chmodSync(directory, 0o755);
    for (const file of files) writeFileSync(join(directory, file), '');
    await opened(directory);
    expect([modeOf(directory), modeOf(directory, 'state'), modeOf(directory, 'log')]).toEqual([mode, 0o700, 0o700]);
  });

  it('is opened only once, and a refused attempt does not release it', async () => {
    const [directory, link] = [scratchDirectory(), join(scratchDirectory(), 'link')];
    symlinkSync(directory, link);
    const store = await opened(directory);
    const identity = (): string => readFileSync(join(directory, 'identity.json'), 'utf8');
    const before = identity();
    for (const path of [directory, link]) {
      const message = expect.stringContaining(`${directory} is in use by another store of this process`) as string;
      await expect(open(path)).rejects.toMatchObject({ code: 'directory_in_use', message });
    }
    const second = runModule('await open(directory).catch((error) => console.log(error.code, error.message));', link);
    expect((await second.exited).stdout).toMatch(/^directory_in_use .* is in use by another process/);
    // A process that got past the directory's lock would have rewritten this file.
    expect(identity()).toBe(before);
    expect((await store.set('still', 'open')).created).toBe(true);
  });

  it('is left in place with temporary: true, and when it is reported as unusable or corrupt', async () => {
    const directory = scratchDirectory();
    await (await open(directory, { temporary: true })).close();
    expect(readdirSync(directory)).toContain('identity.json');
    const identity = join(directory, 'identity.json');
    await expect(open(join(identity, 'below'))).rejects.toMatchObject({ code: 'storage_failed' });
    writeFileSync(identity, 'garbage');
    const before = readdirSync(directory);
    for (let attempt = 0; attempt < 2; attempt += 1) {
      await expect(open(directory)).rejects.toThrow(/identity\.json is corrupt.* was left in place/);
    }
    expect(readdirSync(directory)).toEqual(before);
  });

  it.each([
    [''],
    [null],
    [{ directory: 'data' }],
    [new URL('http://localhost:7001')],
    [undefined, { temporary: true, timeoutMs: 0 }],
    [undefined, { temporary: true, clusterId: '0'.repeat(32) }],
  ])('or option of the wrong kind is refused: %j', async (...args) => {
    const error: unknown = await open(...(args as unknown as [])).catch((caught: unknown) => caught);
    expect(error).toBeInstanceOf(FlotillaError);
    expect(error).toMatchObject({ code: 'invalid_argument' });
  });
});

it('carries a burst, large values, a mirror and a backup', async () => {
  const [store, copy] = await Promise.all([opened(), opened()]);
  const mirror = await store.mirror('');
  const large = Buffer.alloc(1024 * 1024, 'large');
  await Promise.all(Array.from({ length: 3000 }, (_, n) => store.set(`key/${n}`, n < 4 ? large : String(n))));
  await expect.poll(() => mirror.size).toBe(3000);
  expect(await copy.restore(await buffer(store.backup()))).toMatchObject({ keys: 3000 });
  expect(large.equals((await copy.get('key/3'))!.value)).toBe(true);
});

it('takes a token for a directory that requires one', async () => {
  const directory = scratchDirectory();
  const store = await opened(directory);
  const { token } = await store.auth.createToken({ name: 'admin', roles: ['admin'] });
  await store.close();
  const admin = await opened(directory, { token });
  await admin.auth.enable({ insecure: true });
  await admin.close();
  const reopened = await opened(directory, { token });
  expect(await reopened.auth.whoami()).toMatchObject({ name: 'admin', required: true });
});

describe("the application's process", () => {
  it('gets no socket, output or handler but one for its exit, and exits after close, which deletes a temporary store', async () => {
    const temporary = join(scratchDirectory(), 'tmp');
    mkdirSync(temporary);
    const code = `
      const fs = require('node:fs');
      const handlers = () => [process, process.stdout, process.stderr]
        .map((emitter) => emitter.eventNames().map((name) => String(name) + emitter.listenerCount(name))).join();
      const sockets = () => !fs.existsSync('/proc/self/fd') ? 0 : fs.readdirSync('/proc/self/fd')
        .filter((fd) => fs.statSync('/proc/self/fd/' + fd, { throwIfNoEntry: false })?.isSocket()).length;
      const before = [handlers(), sockets()];
      require('flotilla/embedded').open().then(async (store) => {
        await store.mirror('');
        await store.lock('held');
        require('node:assert').deepStrictEqual([handlers().replace(',exit1', ''), sockets()], before);
        console.log(fs.readdirSync(process.env.TMPDIR).length);
        await store.close();
        require('node:assert').deepStrictEqual([handlers(), sockets()], before);
        console.log(fs.readdirSync(process.env.TMPDIR).length);
      });`;
    const env = { TMPDIR: temporary, FLOTILLA_HTTP_PORT: 'ignored', NODE_OPTIONS: '--max-old-space-size=512' };
    expect(await runNode(['-e', code], { env }).exited).toEqual(quiet('1\n0\n'));
  });

  it('exits without close, once its calls have ended or in the middle of them', async () => {
    const directory = scratchDirectory();
    const idle = `const store = await open(directory); store.set('a', 'kept').then(() => console.log('written'));`;
    expect(await runModule(idle, directory).exited).toEqual(quiet('written\n'));
    const busy = `
      const store = await open(directory);
      console.log((await store.get('a')).text());
      for (let n = 0; n < 2000; n += 1) store.set('key/' + n, 'x'.repeat(5000)).then(() => n > 500 && process.exit());`;
    expect(await runModule(busy, directory).exited).toEqual(quiet('kept\n'));
  });

  it('may be a test of node --test, or open the store in a worker thread', async () => {
    const file = join(scratchDirectory(), 'store.test.mjs');
    const code = `
      import test from 'node:test';
      import { once } from 'node:events';
      import { isMainThread, parentPort, Worker } from 'node:worker_threads';
      import { open } from ${JSON.stringify(import.meta.resolve('flotilla/embedded'))};
      if (isMainThread) {
        test('counts', async () => console.log('count', ...(await once(new Worker(new URL(import.meta.url)), 'message'))));
      } else {
        const store = await open();
        const { value } = await store.increment('count', 7);
        await store.close();
        parentPort.postMessage(value);
      }`;
    writeFileSync(file, code);
    expect(await runNode(['--test', file]).exited).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('count 7') as string,
    });
  });

  it('survives a failed disk write, which fails its calls and watches and loses nothing', async () => {
    const directory = scratchDirectory();
    const code = `
      const store = await open(directory, { timeoutMs: 60000 });
      const watching = store.watch({ key: 'quiet' })[Symbol.asyncIterator]().next().catch((error) => error);
      let written = 0;
      const failed = await (async () => {
        for (;;) await store.set('key/' + written, Buffer.alloc(200000)), (written += 1);
      })().catch((error) => error);
      const errors = [failed, await store.get('key/0').catch((error) => error), await watching];
      await store.close();
      console.log(JSON.stringify({ written, codes: errors.map(({ code }) => code), message: errors[1].message }));`;
    // No file may grow beyond 3 MiB.
    const { stdout, ...rest } = await runModule(code, directory, { setup: 'ulimit -f 6144' }).exited;
    expect(rest).toEqual({ code: 0, stderr: '' });
    const { written, codes, message } = JSON.parse(stdout) as { written: number; codes: string[]; message: string };
    expect(codes).toEqual(['storage_failed', 'storage_failed', 'storage_failed']);
    expect(message).toMatch(/^The store has stopped: .*file too large/i);
    expect(written).toBeGreaterThan(0);
    const entries = await (await opened(directory)).getMany(Array.from({ length: written }, (_, n) => `key/${n}`));
    expect(entries).not.toContain(undefined);
  });
});
