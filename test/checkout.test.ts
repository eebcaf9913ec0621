/** What a checkout needs from Git and from Node.js. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';

const root = fileURLToPath(new URL('..', import.meta.url));

it.skipIf(!existsSync(join(root, '.git')))('core.autocrlf changes no file', () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-checkout-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const git = (words: string[], input = ''): string => execFileSync('git', words, { cwd: root, input }).toString();
  git(['-c', 'core.autocrlf=true', 'checkout-index', '--all', `--prefix=${directory}/`]);
  const files = git(['ls-files', '--stage']).trimEnd().split('\n');
  const paths = files.map((line) => join(directory, line.slice(line.indexOf('\t') + 1)));
  const hashes = git(['hash-object', '--no-filters', '--stdin-paths'], paths.join('\n')).split('\n');
  expect(files.filter((line, at) => line.split(' ')[1] !== hashes[at]).slice(0, 5)).toEqual([]);
});

it('npm ci warns of no engine on the oldest supported Node.js', () => {
  const version = '26.0.0';
  const semver = createRequire(import.meta.url)('semver') as { satisfies(version: string, range: string): boolean };
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { optional?: true; engines?: { node?: string } }>;
  };
  const warned = Object.entries(packages)
    .filter(([, { optional, engines }]) => !optional && !semver.satisfies(version, engines?.node ?? '*'))
    .map(([path]) => path);
  expect(warned).toEqual([]);
});

it.each(['20.20.2', '25.9.0'])('the launcher refuses Node.js %s', (version) => {
  const pretend = `data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '${version}' })`;
  const { status, stderr } = spawnSync(process.execPath, ['--import', pretend, join(root, 'src/flotilla.js'), '-v']);
  expect([status, stderr.toString()]).toEqual([1, expect.stringContaining(`this is ${version}`)]);
});
