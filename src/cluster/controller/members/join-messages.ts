/** The peer messages between the controller and a joining node. */
import * as v from 'valibot';
import { encodeConfiguration } from '../../../core/raft/configuration.ts';
import type { Fields } from '../../../base/shapes.ts';
import * as field from '../../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../../network/rpc/schema.ts';
import { decodeMapChange, encodeMapChange } from '../../map/records.ts';
import { refusedInFullSchema } from '../../../network/rpc/refusal.ts';
import { storedLevelsSchema } from '../../features/level-report.ts';
import { configurationSchema } from '../../admin/configuration-schema.ts';

const tombstoneSchema = v.object({ partition: field.partitionId, configuration: configurationSchema });
export type Tombstone = Infer<typeof tombstoneSchema>;

/** Everything that a node needs to become a member. */
const approvalSchema = v.object({
  /** Identifies the start that is approved. A later start must refuse the approval. */
  nonce: v.string(),
  clusterId: v.string(),
  /** The bootstrap list. */
  founding: v.string(),
  stay: field.count,
  /** The node stores these in the write that makes it a member. */
  levels: storedLevelsSchema,
  /** The cluster requires tokens. Stored in the same write, so that the node never serves without them. */
  authPromised: v.boolean(),
  map: field.decodedBy(decodeMapChange),
  /** Committed configurations without this node. It must never host a replica id that they had already issued. */
  tombstones: v.array(tombstoneSchema),
});
export type JoinApproval = Infer<typeof approvalSchema>;

const responseSchema = v.variant('type', [v.object({ type: v.literal('admitted') }), refusedInFullSchema]);
export type JoinApprovalResponse = Infer<typeof responseSchema>;

export const joinApprovalRpc = defineRpc({
  name: 'join.admit',
  request: approvalSchema,
  response: responseSchema,
  encodeRequest: encodeJoinApproval,
  malformedReply: { type: 'refused', reason: 'the admission is malformed' },
});

export function encodeJoinApproval(approval: JoinApproval): Fields {
  return {
    ...approval,
    map: encodeMapChange(approval.map),
    tombstones: approval.tombstones.map(({ partition, configuration }) => {
      return { partition, configuration: encodeConfiguration(configuration) };
    }),
  };
}
