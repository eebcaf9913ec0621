/** The command that a hint tells the user to run depends on how the package is installed. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it } from 'vitest';

const repository = fileURLToPath(new URL('../..', import.meta.url));
const project = realpathSync(mkdtempSync(join(tmpdir(), 'flotilla installed ')));
const installed = join(project, 'node_modules', 'flotilla');

beforeAll(() => {
  mkdirSync(installed, { recursive: true });
  for (const name of ['dist', 'package.json'])
    cpSync(join(repository, name), join(installed, name), { recursive: true });
  symlinkSync(join(repository, 'node_modules'), join(installed, 'node_modules'));
});
afterAll(() => rmSync(project, { recursive: true }));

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
