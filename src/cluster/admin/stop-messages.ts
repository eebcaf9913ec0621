/** The peer calls of `StopGuard`. */
import { fieldsOf } from '../../base/shapes.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';

const intents = ['none', 'waiting', 'shutdown', 'reserved'] as const;

/**
 * - `waiting`: the node has asked to stop, and may not.
 * - `shutdown`: it has also seen that every member has asked. The others may look only after the first has left.
 * - `reserved`: it may stop, or is making its last check.
 */
export type StopIntent = (typeof intents)[number];

export type StopVerdict =
  | { readonly type: 'done' }
  /** `allStopping`: every member has asked to stop. */
  | { readonly type: 'waiting'; readonly reason: string; readonly allStopping: boolean };

export const stopIntentRpc: Rpc<null, StopIntent> = {
  name: 'stop.intent',
  decodeRequest: () => null,
  decodeResponse: (payload) => intents.find((intent) => intent === payload),
};

/** Asks the node that is to stop, because it keeps its own reservation. */
export const prepareStopRpc: Rpc<null, StopVerdict> = {
  name: 'stop.prepare',
  decodeRequest: () => null,
  decodeResponse(payload) {
    const { type, reason, allStopping } = fieldsOf(payload);
    if (type === 'done') return { type };
    if (type !== 'waiting' || typeof reason !== 'string') return undefined;
    return { type, reason, allStopping: allStopping === true };
  },
};
