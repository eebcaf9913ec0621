/** A node refuses a setting that it does not know, so the manual must list what to remove before a rollback. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { releases, workingTree } from './support/builds.js';
import { recordedFacts, surfaces } from './support/surface.js';

test('the section on rollback names every setting that accepts more than in the first release', async () => {
  const page = readFileSync(join(workingTree, 'docs/operations/upgrade.md'), 'utf8');
  const section = page.split('\n## ').find((text) => text.startsWith('Rollback'))!;
  const first = new Set(recordedFacts(releases[0]!, 'settings'));
  const added = (await surfaces.settings(workingTree)).filter((fact: string) => !first.has(fact));
  const paths = added.map((fact: string) => fact.split(' ')[0]!);
  const isNamed = (path: string) => [path, path.replace(/\..*/, '.*')].some((name) => section.includes(`\`${name}\``));
  expect(paths).toContain('applyLabels');
  expect(paths.filter((path: string) => !isNamed(path))).toEqual([]);
});
