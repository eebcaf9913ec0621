import { expect, it } from 'vitest';
import { loadConfiguration } from '../../src/config/configuration.ts';

/** The zones, or the problems. */
function load(flag?: string): readonly string[] {
  const flags = flag === undefined ? [] : [{ name: '--set', path: 'placement.leaderZones', text: flag }];
  const result = loadConfiguration({ file: undefined, flags, environment: { FLOTILLA_PLACEMENT_LEADER_ZONES: 'x,y' } });
  return result.type === 'ok' ? result.config.placement.leaderZones : result.problems;
}

it.each([
  [undefined, ['x', 'y']],
  ['1', ['1']],
  ['East 1, b,', ['East 1', 'b']],
  ['["a,b"]', ['a,b']],
  ['[" west "]', ['west']],
  ['', []],
  ['[]', []],
])('reads the leader zones %j', (given, zones) => {
  expect(load(given)).toEqual(zones);
});

it.each(['[1]', '[""]', '[a'])('refuses the leader zones %s', (given) => {
  expect(load(given)).toEqual([expect.stringContaining('placement.leaderZones')]);
});
