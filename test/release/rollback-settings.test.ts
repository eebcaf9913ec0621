/** A node refuses a setting that it does not know, so the manual must list what to remove before a rollback. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { releases, workingTree } from './support/builds.js';
import { recordedFacts, surfaces } from './support/surface.js';

/** Version 0.5, the oldest that the upgrade page covers. */
const oldestCovered = '2c9f3268';

/** The settings that accept more in `facts` than in the release. */
function settingsAddedSince(release: string, facts: string[]): string[] {
  const known = new Set(recordedFacts(release, 'settings'));
  return facts.filter((fact) => !known.has(fact)).map((fact) => fact.split(' ')[0]!);
}

function missingFromRollback(page: string, paths: string[]): string[] {
  const sections = readFileSync(join(workingTree, page), 'utf8').split('\n## ');
  const section = sections.find((text) => text.startsWith('Rollback'))!;
  const isNamed = (path: string) => [path, path.replace(/\..*/, '.*')].some((name) => section.includes(`\`${name}\``));
  return paths.filter((path) => !isNamed(path));
}

test('the section on rollback names every setting that accepts more than in 0.5', async () => {
  const paths = settingsAddedSince(oldestCovered, await surfaces.settings(workingTree));
  expect(paths).toContain('applyLabels');
  expect(missingFromRollback('docs/operations/upgrade.md', paths)).toEqual([]);
});

test('the page on older upgrades names every setting that accepts more in 0.5 than in the first release', () => {
  const paths = settingsAddedSince(releases[0]!, recordedFacts(oldestCovered, 'settings'));
  expect(paths).toContain('cors.origins');
  expect(missingFromRollback('docs/reference/older-upgrades.md', paths)).toEqual([]);
});
