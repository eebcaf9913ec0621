/** Feature levels as fields of peer messages. */
import { baseLevel } from '../../base/feature-levels.ts';
import type { StoredLevels } from '../../core/ports/identity.ts';
import { fieldsOf, isCount } from '../../base/shapes.ts';

/** `active` <= `promised` <= `supported`. */
export interface LevelReport extends StoredLevels {
  /** The highest level of the running build. It proves nothing about the node's next start. */
  readonly supported: number;
}

export function isLevel(value: unknown): value is number {
  return isCount(value) && value >= baseLevel;
}

export function decodeLevel(value: unknown): number {
  return isLevel(value) ? value : baseLevel;
}

export function decodeLevels(value: unknown): StoredLevels {
  const { promised, active } = fieldsOf(value);
  return { promised: decodeLevel(promised), active: Math.min(decodeLevel(active), decodeLevel(promised)) };
}

export function decodeLevelReport(value: unknown): LevelReport {
  return { supported: decodeLevel(fieldsOf(value)['supported']), ...decodeLevels(value) };
}
