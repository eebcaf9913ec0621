/**
 * The copy of a split starts again whenever the store is opened. A program that runs only briefly would therefore write
 * the same rows in each run, and never finish.
 */
import type { Clock } from '../base/clock.ts';
import { waitsForApplication } from '../api/texts/split-delays.ts';
import type { PlacementConfig } from '../config/config.ts';
import type { NodeOptions } from '../server/node/node.ts';
import type { Opening } from './messages.ts';

/** A store that has been open for as long as a copy takes is likely to stay open for the copy too. */
export function splitDelay(role: Opening['role'], placement: PlacementConfig, clock: Clock): NodeOptions['splitDelay'] {
  if (role === 'tool') return { reason: waitsForApplication, applies: () => true };
  const openedAt = clock.monotonicMs();
  return {
    reason: 'a split waits until the store has been open for as long as its copy will take',
    applies: (bytes) => clock.monotonicMs() - openedAt < (1000 * bytes) / placement.moveBytesPerSecondMax,
  };
}
