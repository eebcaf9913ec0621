/** The development commands, run from a package installed in another project. */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { run, type Finished } from './program.ts';

const repository = fileURLToPath(new URL('../..', import.meta.url));
const project = realpathSync(mkdtempSync(join(tmpdir(), 'flotilla installed ')));
const installed = join(project, 'node_modules', 'flotilla');
const script = join(installed, 'dist', 'flotilla.js');

beforeAll(() => {
  mkdirSync(installed, { recursive: true });
  for (const name of ['dist', 'package.json'])
    cpSync(join(repository, name), join(installed, name), { recursive: true });
  symlinkSync(join(repository, 'node_modules'), join(installed, 'node_modules'));
  const git = (...words: string[]): unknown => spawnSync('git', words, { cwd: project });
  git('init');
  git('-c', 'user.name=test', '-c', 'user.email=test@example.com', 'commit', '--allow-empty', '-m', 'Start');
});
afterAll(() => rmSync(project, { recursive: true }));

const flotilla = (...words: string[]): Promise<Finished> => run(words, { script, cwd: project });

it('sim names the Flotilla version, not the commit of the surrounding project', async () => {
  const { stdout } = await flotilla('sim', '--seeds', '1', '--seconds', '5', '--workers', '1');
  expect(stdout).toMatch(/^starting at seed \d+, version \d+\.\d+\.\d+/);
});

/** Seed 13 is the first that passes the seed filter of `vote-before-durable`. */
const mutants = (bug: string): Promise<Finished> =>
  flotilla('mutants', '--only', bug, '--from', '13', '--workers', '1');

it('mutants needs neither sources nor a compiler', async () => {
  const { code, stdout } = await mutants('vote-before-durable');
  expect(stdout).toMatch(/^caught {2}vote-before-durable .*\n1 of 1 caught\n$/m);
  expect(code).toBe(0);
});

it.each([
  ['does not apply', { find: 'noSuchCall()', replace: '' }, 'expected `noSuchCall()` once in core/raft/election'],
  ['does not parse', { replace: '{{' }, 'the patched modules do not load: SyntaxError'],
  ['crashes', { replace: 'noSuchCall(); $&' }, 'seed 13 crashed with ReferenceError'],
])('a patch that %s is reported as broken, not as caught', async (_, edit, reason) => {
  const bug = 'vote-before-durable';
  const path = join(installed, 'dist', 'simulator', 'mutants', 'raft.js');
  const original = readFileSync(path, 'utf8');
  onTestFinished(() => writeFileSync(path, original));
  writeFileSync(path, `${original}\nObject.assign(raftMutants['${bug}'].edits[0], ${JSON.stringify(edit)});`);

  const all = await mutants(bug);
  expect(all.stdout).toContain(`BROKEN  ${bug.padEnd(34)} ${reason}`);
  expect(all.stdout).toContain('0 of 1 caught');
  expect(all.code).toBe(1);

  const one = await flotilla('sim', '--seed', '13', '--bug', bug);
  expect(one.stderr).toContain(`flotilla: the patch of ${bug} is broken: ${reason}`);
  expect(one.stdout).not.toContain('VIOLATION');
  expect(one.code).toBe(70);
});

it('chaos says why it skips disk faults, and gives an aborted run no passing verdict', async () => {
  const { code, stdout } = await flotilla('chaos', '--faults', 'power cut', '--partitions', '1', '--rate', '20');
  expect(code).toBe(1);
  expect(stdout).toMatch(/verdict: FAILED\n$/);
  const missing = `${join(installed, 'src/chaos/disk.c')} is missing`;
  expect(stdout).toContain(
    `skipping power cut: ${process.platform === 'linux' ? missing : 'disk faults require Linux'}`,
  );
});

it('chaos rejects an unusable totals file in one line', async () => {
  writeFileSync(join(project, 'totals.json'), 'text');
  const { code, stderr } = await flotilla('chaos', '--totals', 'totals.json');
  expect(code).toBe(1);
  expect(stderr).toMatch(/^flotilla: cannot read --totals totals\.json: .*\n$/);
});

it('hints use npx only where it finds this installation', () => {
  const hint = join(installed, 'dist', 'hint.js');
  writeFileSync(hint, "import { commandName } from './cli/installation.js'; process.stdout.write(commandName());");
  const link = join(project, 'flotilla');
  symlinkSync(hint, link);
  const hinted = (cwd: string, PATH: string): string =>
    execFileSync(process.execPath, [link], { cwd, env: { PATH }, encoding: 'utf8' });
  expect(hinted(project, '')).toBe('npx flotilla');
  expect(hinted(tmpdir(), project)).toBe('flotilla');
  expect(hinted(tmpdir(), '')).toBe(`node '${link}'`);
});
