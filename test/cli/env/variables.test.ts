/** Keys become variables without loss, or are refused, and a shell runs no part of what `flotilla env` prints. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { reasonForReserving } from '../../../src/cli/env/reserved-names.ts';
import { folderOf, shellScript, toVariables, type Variables } from '../../../src/cli/env/variables.ts';

type Data = string | Uint8Array;

function convert(entries: readonly (readonly [path: Data, value: Data])[], allowed: readonly string[] = []) {
  const folder = 'äpp/';
  const stored = entries.map(([path, value]) => ({
    key: Buffer.concat([Buffer.from(folder), Buffer.from(path)]),
    value: Buffer.from(value),
  }));
  return toVariables(stored, { folder, allowed });
}

const ok = (variables: Record<string, string>) => ({ type: 'ok', variables: new Map(Object.entries(variables)) });

it.each([
  ['db/host', 'DB_HOST'],
  ['DB_HOST', 'DB_HOST'],
  ['db.read-only mode', 'DB_READ_ONLY_MODE'],
  ['pool/maxSize', 'POOL_MAX_SIZE'],
  ['s3Bucket', 'S3_BUCKET'],
  ['K8S_IPv6', 'K8S_IPV6'],
  ['AWSRegion', 'AWS_REGION'],
  ['HTTPServer', 'HTTP_SERVER'],
  ['apiURLPrefix', 'API_URL_PREFIX'],
  ['EC2InstanceDBId', 'EC2_INSTANCE_DB_ID'],
  ['S3Bucket', 'S3_BUCKET'],
  ['DBUser', 'DB_USER'],
  ['DBUsage', 'DB_USAGE'],
  ['userIDs', 'USER_IDS'],
  ['URLsToFetch', 'URLS_TO_FETCH'],
  ['useOAuth', 'USE_OAUTH'],
  ['TLSv1', 'TLSV1'],
  ['hosts/0', 'HOSTS_0'],
  ['__proto__', '__PROTO__'],
  ['a=$(b)', 'A___B_'],
])('%s is %s', (path, name) => {
  expect(convert([[path, 'v']])).toEqual(ok({ [name]: 'v' }));
});

it('a prefix is a folder', () => {
  const prefixes = ['app', 'app/', 'app:', 'APP_', '{app}', 'größe'];
  expect(prefixes.map(folderOf)).toEqual(['app/', 'app/', 'app:', 'APP_', '{app}/', 'größe/']);
});

it('skips the markers of folders, but keeps other empty values', () => {
  expect(convert(['', 'db/', 'db/password'].map((path) => [path, '']))).toEqual(ok({ DB_PASSWORD: '' }));
});

it.each<[Data, Data, string]>([
  ['', 'secret', 'is the prefix itself'],
  ['2fa', 'secret', 'would be 2FA, but a variable cannot start with a digit'],
  ['straße', 'secret', 'not printable ASCII'],
  ['a\nb', 'secret', 'not printable ASCII'],
  [Uint8Array.of(0xff), 'secret', 'not printable ASCII'],
  ['a', 'secret\0', 'NUL'],
  ['a', Buffer.from('secret\xff', 'latin1'), 'not UTF-8'],
  ['path', 'secret', 'pass --allow PATH'],
  ['ld/preload', 'secret', 'pass --allow LD_PRELOAD'],
  ['nodeOptions', 'secret', 'pass --allow NODE_OPTIONS'],
  ['bash-env', 'secret', 'pass --allow BASH_ENV'],
  ['ps1', 'secret', 'pass --allow PS1'],
  ['flotilla/server', 'secret', 'pass --allow FLOTILLA_SERVER'],
])('refuses %j with the value %j, and does not show the value', (path, value, cause) => {
  const result = convert([[path, value]], ['HOME']);
  expect(result).toEqual({ type: 'bad', problems: [expect.stringContaining(cause)] });
  expect(JSON.stringify(result)).not.toContain('secret');
});

it('refuses two keys that become one variable, even with equal values', () => {
  expect(convert(['db-host', 'db/host', 'dbHost'].map((path) => [path, 'v']))).toEqual({
    type: 'bad',
    problems: ['db/host', 'dbHost'].map(
      (path) => `The key "äpp/${path}" and the key "äpp/db-host" would both be DB_HOST. Rename or delete one.`,
    ),
  });
});

it('sets a reserved variable that is allowed, and reserves no everyday name', () => {
  expect(convert([['path', '/bin']], ['PATH'])).toEqual(ok({ PATH: '/bin' }));
  const names = [
    'ENV',
    'NODE_ENV',
    'DB_PATH',
    'HOME_URL',
    'USER',
    'PORT',
    'GIT_COMMIT',
    'LD_SDK_KEY',
    'PYTHONUNBUFFERED',
    'TZ',
  ];
  expect(names.filter((name) => reasonForReserving(name) !== undefined)).toEqual([]);
});

it('any keys become as many valid names, or are refused', async () => {
  const path = fc.oneof(fc.string({ unit: fc.constantFrom(...'aAb1/_-é'.split('')), maxLength: 3 }), fc.string());
  await fc.assert(
    fc.property(fc.uniqueArray(path, { maxLength: 4 }), (paths) => {
      const result = convert(paths.map((one) => [one, `=${one}`]));
      if (result.type === 'bad') return;
      expect([...result.variables.values()]).toEqual(paths.map((one) => `=${one}`));
      for (const name of result.variables.keys()) expect(name).toMatch(/^[A-Z_][A-Z0-9_]*$/);
    }),
    { seed: 1, numRuns: 2000 },
  );
});

const shells = ['sh', 'bash', 'zsh', 'fish'].filter((shell) => spawnSync(shell, ['-c', ':']).status === 0);

describe.each(shells)('in %s', (shell) => {
  // Bash reads the user's start-up file if its input is a socket, and fish always does.
  const flags = [...({ bash: ['--norc'], fish: ['--no-config'] }[shell] ?? []), '-c'];
  const cwd = mkdtempSync(join(tmpdir(), 'flotilla-env-'));
  afterAll(() => rmSync(cwd, { recursive: true }));

  /** Returns what a program that the shell starts finds in these variables. */
  function throughShell(variables: Variables, locale = 'C.UTF-8'): Variables {
    const options = { cwd, input: shellScript(variables), env: { PATH: process.env['PATH'], LC_ALL: locale } };
    const { stdout, stderr } = spawnSync(
      shell,
      [...flags, `${shell === 'fish' ? 'cat | source' : 'eval "$(cat)"'}; env -0`],
      { ...options, encoding: 'utf8' },
    );
    expect([stderr, readdirSync(cwd)]).toEqual(['', []]);
    const entries = stdout.split('\0').map((entry) => entry.split(/=(.*)/s, 2) as [string, string]);
    return new Map(entries.filter(([name]) => variables.has(name)));
  }

  it('eval gives every value back, and runs none', async () => {
    const special = fc.constantFrom(
      ...'\'"\\$`!*~#;& \n\r\t\x01\x7f\ufeff'.split(''),
      "'\\''",
      '$(>ran)',
      '`>ran`',
      "';>ran;'",
    );
    const unit = fc.oneof(special, fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }));
    const text = fc.string({ unit }).filter((one) => !one.includes('\0'));
    await fc.assert(
      fc.property(
        fc.array(text, { minLength: 40, maxLength: 40 }),
        fc.constantFrom('C', 'C.UTF-8'),
        (values, locale) => {
          const result = convert(values.map((value, at) => [`v${at}`, value]));
          if (result.type === 'bad') throw new Error(result.problems.join('\n'));
          expect(throughShell(result.variables, locale)).toEqual(new Map(values.map((value, at) => [`V${at}`, value])));
        },
      ),
      { seed: 1, numRuns: 40 },
    );
  });

  it('the largest variable that is accepted still lets a program start', () => {
    const value = 'x'.repeat(128 * 1024 - 'V=\0'.length);
    expect(convert([['v', value]]).type).toBe('ok');
    expect(throughShell(new Map([['V', value]])).get('V')).toHaveLength(value.length);
    expect(convert([['v', `${value}x`]])).toEqual({ type: 'bad', problems: [expect.stringContaining('too large')] });
  });

  it("each of the shell's own variables is reserved, or holds text like any other", () => {
    const list = { sh: 'set', bash: 'compgen -v', zsh: 'print -l ${(k)parameters}', fish: 'set -n' }[shell]!;
    const { stdout } = spawnSync(shell, [...flags, list], { env: { PATH: process.env['PATH'] }, encoding: 'utf8' });
    const own = stdout.match(/^[A-Z_][A-Z0-9_]*(?==|$)/gm)!;
    expect(own).toContain('PWD');
    for (const name of own.filter((one) => reasonForReserving(one) === undefined)) {
      // A shell runs the subscript if it takes the value for arithmetic.
      const variables = new Map([[name, 'PWD[$(>ran)]']]);
      expect.soft(throughShell(variables)).toEqual(variables);
    }
  });
});
