/** A node refuses a setting that it does not know, so the manual must list what to remove before a rollback. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { workingTree } from './support/builds.js';
import { recordedFacts, surfaces } from './support/surface.js';

/** The settings that accept more in `facts` than in the newest release, and that the manual does not name. */
function missingFromRollback(facts: string[]): string[] {
  const known = new Set(recordedFacts('settings'));
  const added = facts.filter((fact) => !known.has(fact)).map((fact) => fact.split(' ')[0]!);
  const sections = readFileSync(join(workingTree, 'docs/operations/upgrade.md'), 'utf8').split('\n## ');
  const section = sections.find((text) => text.startsWith('Rollback'))!;
  const isNamed = (path: string) => [path, path.replace(/\..*/, '.*')].some((name) => section.includes(`\`${name}\``));
  return added.filter((path) => !isNamed(path));
}

test('the section on rollback names every setting that accepts more than in the newest release', async () => {
  expect(missingFromRollback(await surfaces.settings(workingTree))).toEqual([]);
  expect(missingFromRollback(['limits.added FLOTILLA_LIMITS_ADDED integer'])).toEqual(['limits.added']);
});
