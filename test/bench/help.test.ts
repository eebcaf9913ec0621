import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const directory = fileURLToPath(new URL('../../bench', import.meta.url));

function help(...args: string[]): string {
  return spawnSync(process.execPath, ['run.js', ...args, '--help'], { cwd: directory, encoding: 'utf8' }).stdout;
}

test('--help lists every benchmark with a one-line summary', () => {
  const listed = [...help().matchAll(/^ {2}(\S+) +[A-Z].*\.$/gm)].map(([, name = '']) => `${name}.js`);
  const files = readdirSync(directory).filter((file) => file.endsWith('.js') && file !== 'run.js');
  expect(listed.toSorted()).toEqual(files.toSorted());
});

test('NAME --help prints the flags of that benchmark', () => {
  expect(help('failover')).toContain('\n  npm run bench -- failover [--rounds 50]');
});

test.each([
  ['--bogus', "Unknown option '--bogus'"],
  ['--attempts=many', '--attempts must be a number, not "many"'],
])('%s gets a message without a stack trace', (flag, message) => {
  const run = spawnSync(process.execPath, ['run.js', 'publish', flag], { cwd: directory, encoding: 'utf8' });
  expect(run.stderr).toBe(`${message}\nSee npm run bench -- publish --help\n`);
  expect(run.status).toBe(2);
});
