/** A seed must not lower a limit to a value that a real node would refuse to start with. */
import { expect, test } from 'vitest';
import { defaults } from '../../src/config/config.ts';
import { configKeys } from '../../src/config/schema.ts';
import { Random } from '../tools/simulator/random.ts';
import { drawShrunkenLimits, withLimits } from '../tools/simulator/shrunken-limits.ts';

test('every shrunken limit is a setting, within its range and below its default', () => {
  const drawn = Array.from({ length: 100 }, (_, seed) => drawShrunkenLimits(new Random(seed))).flatMap((limits) =>
    Object.entries(limits).flatMap(([section, values]) =>
      Object.entries(values).map(([name, value]) => ({ path: `${section}.${name}`, value: value as number })),
    ),
  );
  const isValid = ({ path, value }: (typeof drawn)[number]): boolean => {
    const setting = configKeys.get(path)!;
    return value >= (setting.check['minimum'] as number) && value < (setting.default as number);
  };
  expect(drawn.length).toBeGreaterThan(100);
  expect(drawn.filter((limit) => !isValid(limit))).toEqual([]);
});

test('the other settings of a section stay', () => {
  const { raft, limits } = withLimits(defaults, { raft: { readiesPerTurnMax: 1 } });
  expect([raft, limits]).toEqual([{ ...defaults.raft, readiesPerTurnMax: 1 }, defaults.limits]);
});
