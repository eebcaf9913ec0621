/** What `open` loads, and the code cache that shortens it. */
import fs from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { installCopy, preloading, root, runModule, scratchDirectory, startShared } from './application.ts';

const cachesIn = (bundle: string): string[] => fs.readdirSync(bundle).filter((name) => name.includes('.cache'));

function freshInstall(): { readonly cwd: string; readonly bundle: string } {
  const cwd = installCopy();
  const bundle = join(cwd, 'dist/bundle');
  for (const name of cachesIn(bundle)) fs.rmSync(join(bundle, name));
  return { cwd, bundle };
}

/** Opens a store in the package at `cwd`, and returns whether V8 has used a cache. */
async function usesCache(cwd: string, preload = ''): Promise<boolean> {
  const env = preloading(`${preload}
    const vm = require('vm');
    const { runInThisContext } = vm.Script.prototype;
    vm.Script.prototype.runInThisContext = function () {
      if (!require('worker_threads').isMainThread) require('fs').writeSync(1, this.cachedDataRejected + ' ');
      return runInThisContext.apply(this, arguments);
    };`);
  const code = `const store = await open(directory, { timeoutMs: 30000 }); await store.set('key', ''); await store.close();`;
  const { stdout, ...rest } = await runModule(code, scratchDirectory(), { cwd, env }).exited;
  expect(rest).toEqual({ code: 0, stderr: '' });
  return stdout === 'false ';
}

it('uses the code cache of an earlier run, unless the cache is corrupt or cut short, or the script has changed', async () => {
  const { cwd, bundle } = freshInstall();
  expect([await usesCache(cwd), await usesCache(cwd)]).toEqual([false, true]);

  const cache = join(bundle, cachesIn(bundle).join());
  const bytes = fs.readFileSync(cache);
  fs.writeFileSync(cache, bytes.fill(0xff, 100_000, 100_100));
  expect([await usesCache(cwd), await usesCache(cwd)]).toEqual([false, true]);

  for (const length of [0, 4, 100_000]) {
    fs.truncateSync(cache, length);
    expect(await usesCache(cwd)).toBe(false);
    expect(fs.statSync(cache).size).toBeGreaterThan(length);
  }

  // V8 compares only the length of the source.
  const script = join(bundle, 'embedded-node.js');
  fs.writeFileSync(script, fs.readFileSync(script, 'latin1').replace('Use a local disk', 'USE A LOCAL DISK'));
  expect(await usesCache(cwd)).toBe(false);
});

it('uses no cache of another Node.js binary, although V8 would accept it', async () => {
  const { cwd, bundle } = freshInstall();
  const claiming = (object: string, name: string): string =>
    `Object.defineProperty(${object}, '${name}', { value: ${object}.${name} + '1' });`;
  const rebuilt = `
    const { statSync } = require('fs');
    require('fs').statSync = (path, ...rest) => {
      const stats = statSync(path, ...rest);
      return [process.execPath, '/proc/self/exe'].includes(path) ? Object.assign(stats, { mtimeMs: 5000 }) : stats;
    };`;
  await usesCache(cwd);
  const [own = ''] = cachesIn(bundle);
  for (const other of [claiming('process.versions', 'node'), claiming('process.versions', 'v8'), rebuilt]) {
    expect(await usesCache(cwd, other), other).toBe(false);
  }
  expect(await usesCache(cwd)).toBe(true);

  // Nor does the right name make it acceptable.
  const foreign = cachesIn(bundle).find((name) => name !== own) ?? '';
  fs.renameSync(join(bundle, foreign), join(bundle, own));
  expect(await usesCache(cwd)).toBe(false);
});

it('works if the cache cannot be written', async () => {
  const { cwd, bundle } = freshInstall();
  const failing = `
    const { renameSync } = require('fs');
    require('fs').renameSync = (from, to) => renameSync(from, to.endsWith('.cache') ? '/dev/null/cache' : to);`;
  expect(await usesCache(cwd, failing)).toBe(false);
  expect(cachesIn(bundle)).toEqual([]);
});

it("runs Express only for a request that needs it, even if the package's files are gone by then", async () => {
  const [cwd, loaded] = [installCopy(), join(scratchDirectory(), 'loaded')];
  // Only Express reads this variable.
  const env = preloading(`
    const note = () => require('fs').writeFileSync(${JSON.stringify(loaded)}, '');
    process.env = new Proxy(process.env, { get: (env, name) => (name === 'NO_DEPRECATION' && note(), env[name]) });`);
  const application = await startShared(scratchDirectory(), { cwd, env });
  await application.ask(`{ for (let n = 0; n < 50; n += 1) await store.set('key', String(await store.has('key'))); }`);
  expect(await application.ask(`(await store.leases.grant({ ttl: '1m' })).ttlMs`)).toBe(60_000);
  expect(fs.existsSync(loaded)).toBe(false);
  fs.rmSync(join(cwd, 'dist'), { recursive: true });
  expect(await application.ask(`typeof (await store.watchCursor())`)).toBe('string');
  expect(fs.existsSync(loaded)).toBe(true);
});

it('imports each package that the script requires, so that a standalone build of Next.js copies it', () => {
  const packagesIn = (file: string, pattern: RegExp): string[] => {
    const text = fs.readFileSync(join(root, 'dist/bundle', file), 'latin1');
    const names = Array.from(text.matchAll(pattern), ([, name = '']) => name);
    return [...new Set(names.filter((name) => !isBuiltin(name)))].sort();
  };
  const required = packagesIn('embedded-node.js', /= require\("([^"]+)"\)/g);
  expect(required).toContain('classic-level');
  expect(packagesIn('embedded-worker.js', /import[ (]"([^"]+)"/g)).toEqual(required);
});
