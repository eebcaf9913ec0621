/** Real permission errors. The child loads the built modules and then, if it is root, becomes an ordinary user. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readFiles } from '../../storage/directories.ts';

let root: string;
let data: string;

beforeEach(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'flotilla-permissions-'));
  fs.chmodSync(root, 0o777);
  data = path.join(root, 'data');
  expect(unprivileged(open)).toBe('ok');
});
afterEach(() => {
  fs.chmodSync(root, 0o700);
  fs.rmSync(root, { recursive: true });
});

const open = `
  const identity = await openIdentity({ directory, nodeId: 'n1', clusterName: 'dev' });
  await (await openLevelStorage({ directory, config: defaults.storage, startCount: 9, onFailure() {} })).close();
  await identity.close();`;
const quarantine = `await quarantineDirectory(directory, { marker: { kind: 'damaged', reason: 'test' }, wallMs: 0, setAsideMax: 3 });`;

function unprivileged(code: string): string {
  const built = (file: string): string => JSON.stringify(new URL(`../../../dist/${file}.js`, import.meta.url));
  const script = `
    import { defaults } from ${built('config/config')};
    import { openIdentity } from ${built('storage/directory/identity')};
    import { openLevelStorage } from ${built('storage/level-storage')};
    import { quarantineDirectory } from ${built('storage/directory/quarantine-directory')};
    const directory = ${JSON.stringify(data)};
    if (process.getuid() === 0) { process.setgroups([]); process.setgid(65534); process.setuid(65534); }
    try { ${code} console.log('ok'); } catch (error) { console.log(String(error)); }`;
  return execFileSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' }).trim();
}

test.each([/^state\/LOCK$/, /^state\/\d+\.log$/, /^state$/, /^lock\/LOCK$/, /^HIGHWATER$/])(
  'without access to %s the start fails with the cause and changes nothing',
  (pattern) => {
    const name = fs.readdirSync(data, { recursive: true, encoding: 'utf8' }).find((one) => pattern.test(one));
    const file = path.join(data, name ?? 'missing');
    const before = readFiles(data);
    fs.chmodSync(file, 0);
    expect(unprivileged(open)).toMatch(new RegExp(`^DataDirectoryError: .*EACCES.*${name}`));
    fs.chmodSync(file, 0o700);
    expect(readFiles(data)).toEqual(before);
  },
);

test.each([
  ['read-only', 0o555],
  ['unlistable', 0o111],
])('a volume with an inaccessible lost+found is quarantined under a %s parent', (_, mode) => {
  const foreign = path.join(data, 'lost+found');
  fs.mkdirSync(foreign, { mode: 0 });
  fs.chmodSync(root, mode);
  expect(unprivileged(quarantine + open)).toBe('ok');
  fs.chmodSync(foreign, 0o700);
  expect(fs.readdirSync(path.join(data, 'set-aside.damaged-1970-01-01T00-00-00.000Z'))).toContain('state');
});
