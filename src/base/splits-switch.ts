/**
 * The internal switch for splits, which chaos runs and tests turn on for the nodes that they start. It is no setting:
 * the formats of splits may still change, so a directory that was written with it may not open in a later version.
 */
import { splitsLevel, supportedLevel } from './feature-levels.ts';

export const splitsSwitch = 'INTERNAL_FLOTILLA_SPLITS';

/** The highest feature level that a node in this process supports. */
export function levelOfProcess(): number {
  return process.env[splitsSwitch] === '1' ? splitsLevel : supportedLevel;
}
