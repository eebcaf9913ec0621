import fc from 'fast-check';
import { expect, it } from 'vitest';
import { diffLines } from '../../src/console/diagnosis/line-diff.ts';

function commonLines(one: readonly string[], other: readonly string[]): number {
  if (one.length === 0 || other.length === 0) return 0;
  if (one[0] === other[0]) return 1 + commonLines(one.slice(1), other.slice(1));
  return Math.max(commonLines(one.slice(1), other), commonLines(one, other.slice(1)));
}

it('keeps both texts, with the fewest edits', () => {
  const text = fc.array(fc.constantFrom('a', 'b', 'c', ''), { maxLength: 8 });
  fc.assert(
    fc.property(text, text, (before, after) => {
      const runs = diffLines(before, after)!;
      const linesOf = (...types: string[]) => runs.flatMap(({ type, lines }) => (types.includes(type) ? lines : []));
      expect(linesOf('same', 'removed')).toEqual(before);
      expect(linesOf('same', 'added')).toEqual(after);
      expect(linesOf('same')).toHaveLength(commonLines(before, after));
    }),
  );
});

it('finds distant edits in a long text, and gives up on unrelated texts', () => {
  const lines = Array.from({ length: 50_000 }, (_, n) => String(n));
  const runs = diffLines(lines, ['first', ...lines.slice(1), 'last']);
  expect(runs?.map(({ type }) => type)).toEqual(['removed', 'added', 'same', 'added']);
  expect(diffLines(lines, lines.toReversed())).toBeUndefined();
});
