/** A command acts on the value, keys and grants that its user meant, or on none. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Store } from '../../src/client/connect.ts';
import { runInProcess } from './in-process.ts';
import { Shell } from './shell.ts';

const shell = new Shell();

const flotilla = (line: string, input = '') =>
  runInProcess(['--timeout', '30s', ...line.split(' ')], {
    environment: { FLOTILLA_SERVER: shell.environment['FLOTILLA_SERVER']! },
    input,
  });
const stored = async (key: string) => (await shell.store.get(key))?.value.toString();

describe('the value -', () => {
  /** Returns the exit code of each row. */
  async function loop(prefix: string, flags: string): Promise<string> {
    writeFileSync(join(shell.directory, 'rows'), `${prefix}1 -\n${prefix}2 two\n`);
    const put = `(flotilla put --timeout 30s ${flags} "$key" "$value" >/dev/null)`;
    return (await shell.run(`while read key value; do ${put}; echo $?; done <rows`)).stdout;
  }

  it('is stored with --literal', async () => {
    expect(await loop('literal/', '--literal --')).toBe('0\n0\n');
    expect([await stored('literal/1'), await stored('literal/2')]).toEqual(['-', 'two']);
  });

  it.each(['put -- dashes -', 'put dashes -- -'])('is refused in "%s"', async (line) => {
    const { code, stderr } = await flotilla(line, 'next row\n');
    expect([code, stderr]).toEqual([2, expect.stringMatching(/--literal.*--stdin/)]);
    expect(await stored('dashes')).toBeUndefined();
  });

  it('is refused without any input, as under xargs', async () => {
    expect((await shell.run('flotilla put none - </dev/null')).code).toBe(2);
    expect(await stored('none')).toBeUndefined();
  });

  it.each(['put --stdin -- -piped', 'put --stdin -- -piped -'])('is not needed in "%s"', async (line) => {
    expect((await flotilla(line, line)).code).toBe(0);
    expect(await stored('-piped')).toBe(line);
  });

  it.each(['put k', 'put k v --stdin', 'put k - --stdin --literal'])('"%s" is a usage error', async (line) => {
    expect((await flotilla(line)).code).toBe(2);
  });
});

describe('a star in a prefix', () => {
  it.each([
    'scan app/*',
    'scan app/*/name',
    'count app/*',
    'del --prefix app/* --yes',
    'del --prefix app/* --dry-run',
    'cursor app/*',
    'du app/*',
    'changes --prefix app/*',
    'changes app/*/',
    'top app/*/name --once',
    'export app/*',
    'locks --prefix app/*',
    'queue list app/*',
    'role put starred --read app/*',
    'role put starred --write *',
  ])('is refused by "%s", unless it has --literal', async (line) => {
    await shell.store.set('app/1/name', 'v');
    const { code, stderr } = await flotilla(line);
    expect([code, stderr]).toEqual([2, expect.stringMatching(/is not a wildcard.*--literal/)]);
    expect((await flotilla(`${line} --literal`)).code).toBe(0);
    await shell.store.auth.deleteRole('starred');
    expect(await shell.store.count('app/')).toBe(1);
  });

  it('is refused as the target of an import, unless it has --literal', async () => {
    const [line, input] = ['import - --prefix z/ --into y/*', '{"key":"z/1","value":"v"}'];
    const { code, stderr } = await flotilla(line, input);
    expect([code, stderr]).toEqual([2, expect.stringMatching(/is not a wildcard.*"y\/".*--literal/)]);
    expect(await shell.store.count('y/')).toBe(0);
    expect((await flotilla(`${line} --literal`, input)).code).toBe(0);
    expect(await stored('y/*1')).toBe('v');
  });

  it('is refused in the list of an archive, unless it has --literal', async () => {
    const words = ['backup', shell.directory, '--list', '--prefix', 'app/*'];
    expect(await runInProcess(words)).toMatchObject({ code: 2, stderr: expect.stringContaining('wildcard') as string });
    expect((await runInProcess([...words, '--literal'])).stderr).not.toMatch(/wildcard|--literal/);
  });

  it('is explained if it selects no key of an import', async () => {
    const { code, stderr } = await flotilla('import - --prefix z/*', '{"key":"z/1","value":"v"}');
    expect([code, stderr]).toEqual([2, expect.stringContaining('not a wildcard')]);
  });

  it('ends a range for top, as in its report, unless it has --literal', async () => {
    const top = vi.spyOn(Object.getPrototypeOf(shell.store.cluster) as Store['cluster'], 'top');
    onTestFinished(() => top.mockRestore());
    for (const flag of ['--once', '--literal']) expect((await flotilla(`top app/* ${flag}`)).code).toBe(0);
    expect(top.mock.calls).toMatchObject([[{ prefix: 'app/' }], [{ prefix: 'app/*' }]]);
  });

  it('is accepted if a key has it', async () => {
    await shell.store.set('certs/*.example.com', 'v');
    expect(await flotilla('scan certs/*')).toEqual({ code: 0, stdout: 'certs/*.example.com\n', stderr: '' });
  });
});

describe('role put', () => {
  const shop = { read: ['config/', 'shop/'], write: ['shop/'], rate: 20 };

  it.each([
    ['--rate 500', '--read config/ --read shop/ --write shop/'],
    ['--read shop/ --rate 500', '--write shop/'],
    ['--read shop/ --write shop/', '--rate 20'],
  ])('refuses %s, which would drop %s', async (flags, dropped) => {
    const before = await shell.store.auth.putRole('shop', shop);
    const { code, stderr } = await flotilla(`role put shop ${flags}`);
    expect([code, stderr]).toEqual([2, expect.stringContaining(`would lose ${dropped}.`)]);
    expect(await shell.store.auth.getRole('shop')).toEqual(before);
  });

  it.each([
    ['--read a/ --write b/ --rate 5', { read: ['a/'], write: ['b/'], rate: 5 }],
    ['--read a/ --write b/ --rate none', { read: ['a/'], write: ['b/'] }],
    ['--read a/ --replace', { read: ['a/'], write: [] }],
    ['--read-all --write-all --replace', { read: [''], write: [''] }],
  ])('applies %s', async (flags, role) => {
    await shell.store.auth.putRole('shop', shop);
    expect(await flotilla(`role put shop ${flags}`)).toMatchObject({ code: 0, stderr: '' });
    expect(await shell.store.auth.getRole('shop')).toEqual({ name: 'shop', builtIn: false, ...role });
  });

  it.each(['a*', '--json'])('accepts the options that it lists to keep the grant %s', async (prefix) => {
    await shell.store.auth.putRole('kept', { read: [prefix] });
    const [, options] = /would lose (.*)\. Add/.exec((await flotilla('role put kept --rate 5')).stderr) ?? [];
    expect(await shell.run(`flotilla role put kept --timeout 30s --rate 5 ${options}`)).toMatchObject({ code: 0 });
    expect(await shell.store.auth.getRole('kept')).toMatchObject({ read: [prefix], rate: 5 });
  });

  it('does not grant all keys for an unset variable', async () => {
    const { code, stderr } = await flotilla('role put unset --write=');
    expect([code, stderr]).toEqual([2, expect.stringContaining('--write-all')]);
  });
});

it('lease revoke --owner refuses a name that no token has', async () => {
  expect((await flotilla('lease revoke --owner misspelled')).code).not.toBe(0);
});

it('scan and count begin at the first key for an empty position', async () => {
  await shell.store.set('paged/1', 'v');
  expect((await flotilla('scan paged/ --after=')).stdout).toBe('paged/1\n');
  expect((await flotilla('count paged/ --start=')).stdout).toBe('1\n');
});
