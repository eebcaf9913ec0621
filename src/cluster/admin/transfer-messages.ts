/** The peer call for a leadership transfer. Its messages are plain msgpack values, validated on arrival. */
import * as v from 'valibot';
import * as field from '../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';
import { transferOutcomeSchema } from './transfer-types.ts';

const requestSchema = v.object({
  partition: field.partitionId,
  to: field.nodeId,
  /** The time until the caller's deadline. */
  remainingMs: field.count,
});

const responseSchema = v.variant('type', [
  ...transferOutcomeSchema.options,
  /** Nothing was started, and `hint` names the likely leader. */
  v.object({
    type: v.literal('not_leader'),
    partition: field.partitionId,
    hint: field.nullAsUndefined(field.leaderHint),
  }),
]);
export type TransferResponse = Infer<typeof responseSchema>;

export const transferRpc = defineRpc({
  name: 'transfer',
  request: requestSchema,
  response: responseSchema,
  // msgpack has no `undefined`, so an unknown leader is sent as `null`.
  encodeResponse: (response) =>
    response.type === 'not_leader' ? { ...response, hint: response.hint ?? null } : response,
  isResponseTo(response, { partition, to }) {
    if (response.type === 'not_found') return true;
    return response.partition === partition && (response.type !== 'done' || response.leader === to);
  },
  // A stopping node will soon lead nothing, so the caller continues its search for the leader.
  shutdownReply: ({ partition }): TransferResponse => ({ type: 'not_leader', partition, hint: undefined }),
});
