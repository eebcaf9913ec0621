/** The peer calls of `StopGuard`. */
import * as v from 'valibot';
import * as field from '../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';

/**
 * - `waiting`: the node has asked to stop, and may not.
 * - `shutdown`: it has also seen that every member has asked. The others may look only after the first has left.
 * - `reserved`: it may stop, or is making its last check.
 */
const intentSchema = v.picklist(['none', 'waiting', 'shutdown', 'reserved']);
export type StopIntent = Infer<typeof intentSchema>;

const verdictSchema = v.variant('type', [
  v.object({ type: v.literal('done') }),
  /** `allStopping`: every member has asked to stop. */
  v.object({ type: v.literal('waiting'), reason: v.string(), allStopping: field.flag }),
]);
export type StopVerdict = Infer<typeof verdictSchema>;

export const stopIntentRpc = defineRpc({ name: 'stop.intent', request: field.none, response: intentSchema });

/** Asks the node that is to stop, because it keeps its own reservation. */
export const prepareStopRpc = defineRpc({ name: 'stop.prepare', request: field.none, response: verdictSchema });
