/** Feature levels as fields of peer messages. */
import * as v from 'valibot';
import { baseLevel } from '../../core/feature-levels.ts';
import type { StoredLevels } from '../../core/ports/identity.ts';
import * as field from '../../network/rpc/fields.ts';
import type { Schema } from '../../network/rpc/rpc.ts';
import type { Infer } from '../../network/rpc/schema.ts';

export const levelSchema = v.pipe(field.count, v.minValue(baseLevel));

const sentLevelsSchema = v.object({
  /** The highest level of the running build. It proves nothing about the node's next start. */
  supported: levelSchema,
  promised: levelSchema,
  active: levelSchema,
});

/** `active` <= `promised` <= `supported`. */
export type LevelReport = Infer<typeof sentLevelsSchema>;

export const levelReportSchema: Schema<LevelReport> = v.pipe(sentLevelsSchema, v.transform(withActiveUpToPromised));

export const storedLevelsSchema: Schema<StoredLevels> = v.pipe(
  v.object({ promised: levelSchema, active: levelSchema }),
  v.transform(withActiveUpToPromised),
);

function withActiveUpToPromised<Levels extends StoredLevels>(levels: Levels): Levels {
  return { ...levels, active: Math.min(levels.active, levels.promised) };
}
