/** The response of a peer that declines a request. */
import * as v from 'valibot';
import * as field from './fields.ts';
import type { Infer } from './schema.ts';

const reasonCharactersMax = 500;

/** The request had no effect. `reason` is human-readable. */
export const refusedSchema = v.object({ type: v.literal('refused'), reason: field.textCutTo(reasonCharactersMax) });
export type Refused = Infer<typeof refusedSchema>;

/** Keeps the whole reason. */
export const refusedInFullSchema = v.object({ type: v.literal('refused'), reason: v.string() });

export function refused(reason: string): Refused {
  return { type: 'refused', reason: reason.slice(0, reasonCharactersMax) };
}
