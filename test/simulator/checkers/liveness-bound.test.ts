/** The simulator waits for a final write no longer than the seed's network justifies. */
import { expect, test } from 'vitest';
import {
  livenessBoundMs,
  livenessMs,
  type LivenessBoundOptions,
} from '../../tools/simulator/checkers/liveness-bound.ts';

function bound(
  { lossChance = 0, stragglerChance = 0 }: { readonly lossChance?: number; readonly stragglerChance?: number },
  options: Partial<LivenessBoundOptions> = {},
): number {
  return livenessBoundMs({
    quality: { delayMsMin: 0.1, delayMsMax: 1, stragglerMs: 1000, duplicateChance: 0, lossChance, stragglerChance },
    votersMin: 3,
    votersMax: 3,
    away: 0,
    electionTimeoutMs: 1200,
    ...options,
  });
}

test('a lossless network gets five seconds, however many nodes are down', () => {
  expect(bound({})).toBe(livenessMs);
  expect(bound({}, { votersMax: 7, away: 3 })).toBe(livenessMs);
});

test('so does a slightly lossy network if no node is down', () => {
  expect(bound({ lossChance: 0.01, stragglerChance: 0.01 })).toBe(livenessMs);
  expect(bound({ lossChance: 0.02 }, { votersMax: 7 })).toBe(livenessMs);
});

test('so does a bad network if the group has voters to spare', () => {
  const drawn = { lossChance: 0.09, stragglerChance: 0.07 };
  expect(bound(drawn, { votersMax: 7 })).toBe(livenessMs);
  expect(bound(drawn, { votersMin: 7, votersMax: 7, away: 1 })).toBe(livenessMs);
});

test('on a bad network, the bound grows as fewer voters are spare', () => {
  const drawn = { lossChance: 0.09, stragglerChance: 0.07 };
  const bounds = [0, 1, 2, 3].map((away) => bound(drawn, { votersMin: 7, votersMax: 7, away }));
  expect(bounds).toEqual([...bounds].sort((one, other) => one - other));
  expect(bounds[0]).toBe(livenessMs);
  expect(bounds[3]).toBeGreaterThan(60_000);
  expect(bounds[3]).toBeLessThan(400_000);
});

test('the bound is that of the worst group size', () => {
  const drawn = { lossChance: 0.05 };
  const sizes = [3, 4, 5, 6, 7].map((voters) => bound(drawn, { votersMin: voters, votersMax: voters, away: 3 }));
  expect(bound(drawn, { votersMin: 3, votersMax: 7, away: 3 })).toBe(Math.max(...sizes));
});
