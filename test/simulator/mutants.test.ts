/**
 * The patches in `test/tools/simulator/mutants/` still fit the code. The stories in `test/seeded/` check what
 * they do.
 */
import { stripTypeScriptTypes } from 'node:module';
import { describe, expect, test } from 'vitest';
import { mutants, seededBugs } from '../tools/simulator/mutants/mutants.ts';
import { patchModules, readModule, type Edit, type Mutant } from '../tools/simulator/mutants/patch.ts';

test.each(seededBugs)('the patch of %s applies to the sources', (bug) => {
  const mutant: Mutant = mutants[bug];
  // The simulator loads the patched text through Node.js, which accepts less syntax than Vitest.
  expect(() => patchModules(mutant).forEach((text) => stripTypeScriptTypes(text))).not.toThrow();
  for (const [name, file] of mutant.edits.flatMap(({ imports = {} }) => Object.entries(imports))) {
    expect(new RegExp(`^export .*\\b${name}\\b`, 'm').test(readModule(file)), `${file} exports ${name}`).toBe(true);
  }
});

describe('an edit', () => {
  const patch = (text: string, edit: Omit<Edit, 'file'>): string | undefined =>
    patchModules({ description: '', edits: [{ file: 'core/raft/log', ...edit }] }, () => text).get('core/raft/log');

  test('ignores whitespace and can keep the text that it found', () => {
    expect(patch('if (a)\n  f(a[0]);', { find: 'if (a) f(a[0]);', replace: 'g(); $&' })).toBe(
      'g(); if (a)\n  f(a[0]);',
    );
  });

  test('adds imports relative to its module', () => {
    expect(patch('f();', { find: 'f', replace: 'g', imports: { g: 'core/kv/types' } })).toBe(
      "g();\nimport { g } from './../kv/types.ts';",
    );
  });

  test.each([
    ['g();', 0],
    ['f(); f();', 2],
  ])('is refused unless it matches exactly once: %s', (text, count) => {
    expect(() => patch(text, { find: 'f()', replace: '' })).toThrow(
      `once in core/raft/log, but found it ${count} times`,
    );
  });

  test('is refused if its module is missing', () => {
    const edits = [{ file: 'raft/none', find: 'f()', replace: '' }];
    expect(() => patchModules({ description: '', edits })).toThrow('cannot read raft/none.ts');
  });
});
