/** The module as each system loads it. */
import { expect, test } from 'vitest';
import type * as Platform from '../../src/base/platform.ts';

/** The query gives each system a copy, and leaves the module of other tests alone. */
async function on(system: NodeJS.Platform) {
  const { platform } = process;
  Object.defineProperty(process, 'platform', { value: system });
  try {
    return (await import(/* @vite-ignore */ `../../src/base/platform.ts?${system}`)) as typeof Platform;
  } finally {
    Object.defineProperty(process, 'platform', { value: platform });
  }
}

function failingTwice(code: string) {
  let calls = 0;
  return () => {
    if ((calls += 1) <= 2) throw Object.assign(new Error(code), { code });
    return calls;
  };
}

test.each(['linux', 'darwin'] as const)('%s syncs directories, and repeats no failed call', async (system) => {
  const { canSyncDirectories, retryWhileInUse } = await on(system);
  expect(canSyncDirectories).toBe(true);
  expect(() => retryWhileInUse(failingTwice('EPERM'))).toThrow('EPERM');
});

test('Windows repeats a call only while its file is in use', async () => {
  const { retryWhileInUse } = await on('win32');
  expect(['EPERM', 'EBUSY'].map((code) => retryWhileInUse(failingTwice(code)))).toEqual([3, 3]);
  expect(() => retryWhileInUse(failingTwice('EIO'))).toThrow('EIO');
});

test.each([
  ['linux', 2],
  ['win32', 1],
] as const)('on %s, one file number on two devices is %d files', async (system, files) => {
  const { fileIdentity } = await on(system);
  expect(new Set([1n, 2n].map((dev) => fileIdentity({ dev, ino: 7n }))).size).toBe(files);
});

test.each([
  ['data\\n1.json', 'data\\n1.json'],
  ['C:\\Zoë app\\n1.json', '"C:\\Zoë app\\n1.json"'],
  ["it's & more", `"it's & more"`],
  ["$(calc) it's ’", "'$(calc) it''s ’’'"],
  ['a "b"', `'a "b"'`],
])('on Windows, %s is printed as %s', async (word, quoted) => {
  expect((await on('win32')).shellQuote(word)).toBe(quoted);
});
