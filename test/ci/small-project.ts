import { cpSync, mkdirSync, mkdtempSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export const root = join(import.meta.dirname, '../..');

/** Creates a checkout with the real configuration and no tests, and returns its directory. */
export function createSmallProject(): string {
  const project = mkdtempSync(join(tmpdir(), 'flotilla-project-'));
  mkdirSync(join(project, 'test'));
  // Vitest keeps its cache in `node_modules`, and must not clear that of the running suite.
  mkdirSync(join(project, 'node_modules'));
  const packages = ['.bin', 'commander', 'fast-check', 'vitest'].map((name) => `node_modules/${name}`);
  for (const path of ['src', 'test/tools', ...packages]) symlinkSync(join(root, path), join(project, path), 'junction');
  const support = ['setup', 'steady-distances', 'seed'].map((name) => `test/${name}.ts`);
  for (const path of ['.ci', '.gitignore', 'config', 'package.json', 'tsconfig.json', ...support]) {
    cpSync(join(root, path), join(project, path), { recursive: true });
  }
  return project;
}
