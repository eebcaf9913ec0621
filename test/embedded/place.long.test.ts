/** `open` refuses a directory in which the application would lose its data. */
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { open, type OpenOptions } from '../../src/embedded/open.ts';
import { scratchDirectory } from './application.ts';

let project: string;
beforeEach(() => {
  const before = process.cwd();
  project = scratchDirectory();
  writeFileSync(join(project, 'package.json'), '{}');
  process.chdir(project);
  const warn = vi.spyOn(process, 'emitWarning');
  return () => {
    process.chdir(before);
    const warnings = [...warn.mock.calls];
    warn.mockRestore();
    expect(warnings).toEqual([]);
  };
});

async function expectRefusal(opening: ReturnType<typeof open>, remedy: string): Promise<void> {
  const closed = opening.then((store) => store.close());
  const message = expect.stringContaining(remedy) as string;
  await expect(closed).rejects.toMatchObject({ code: 'invalid_argument', message });
}

async function startsIn(directory: string | URL, options?: OpenOptions): Promise<string> {
  const store = await open(directory, options);
  return (await store.increment('starts').finally(() => store.close())).value;
}

it('refuses an undefined directory, unless a temporary store is meant', async () => {
  const unset = process.env['AN_UNSET_VARIABLE'];
  // @ts-expect-error The directory may be undefined.
  await expectRefusal(open(unset), 'temporary: true');
  // @ts-expect-error Other options do not ask for a temporary store.
  await expectRefusal(open(unset, { shared: true }), 'temporary: true');
  await expectRefusal(open(unset, { temporary: false }), 'The directory is undefined');
  await (await open(unset, { temporary: true })).close();
  await (await open()).close();
});

it.each([
  ...['undefined/data', './undefined', 'data/undefined', 'null/data', 'data-undefined', 'undefined.db', ' '],
  ...['[object Promise]', 'data/[object Object]', '~/data', '$DATA_DIR', '${HOME}/data', '%APPDATA%/data'],
  ...[':memory:', 'http://localhost:7001', 'file:///srv/data'],
])('refuses the path %j, and creates nothing', async (path) => {
  await expectRefusal(open(path), 'absolute path');
  await expectRefusal(open(join(project, path)), 'absolute path');
  expect(readdirSync(project)).toEqual(['package.json']);
});

it('says how to reach a store that exists at such a path', async () => {
  const absolute = join(project, 'undefined/data');
  mkdirSync(absolute, { recursive: true });
  expect(await startsIn(absolute)).toBe('1');
  await expectRefusal(open('undefined/data'), `open(${JSON.stringify(absolute)})`);
  expect(await startsIn(pathToFileURL(absolute))).toBe('2');
});

it.each(['nullable/undefined-behaviour', 'storage/dist', 'data/~$5'])('opens %s', async (path) => {
  expect(await startsIn(path)).toBe('1');
});

it.each(['.next/standalone/data', 'dist/data', 'dist', 'node_modules/.data'])(
  'creates no store in %s',
  async (path) => {
    await expectRefusal(open(path), 'outside');
    await expectRefusal(open(path, { shared: true, temporary: false }), 'outside');
    expect(readdirSync(project)).toEqual(['package.json']);
  },
);

it('creates no store in the build folder from which the program runs, however the path is written', async () => {
  const server = join(project, '.next/standalone');
  mkdirSync(server, { recursive: true });
  symlinkSync(server, 'current');
  await expectRefusal(open('current/data'), 'outside');

  const { argv } = process;
  onTestFinished(() => void (process.argv = argv));
  process.argv = [process.execPath, join(server, 'server.js')];
  await expectRefusal(open(pathToFileURL(join(server, 'data'))), 'outside');
  process.argv = argv;

  process.chdir(server);
  await expectRefusal(open('./data'), 'outside');
  await expectRefusal(open(join(server, 'data')), 'outside');
  expect(readdirSync(server)).toEqual([]);
  expect(await startsIn('../../data')).toBe('1');
});

it('creates a store in a build folder on request, and opens one that exists', async () => {
  expect(await startsIn('dist/data', { temporary: true })).toBe('1');
  expect(await startsIn('dist/data')).toBe('2');
  expect(await startsIn(join(project, 'dist/other'))).toBe('1');
});
