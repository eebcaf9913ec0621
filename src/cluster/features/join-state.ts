/** The peer call by which a node says whether it is a member, and which feature levels it supports. */
import * as v from 'valibot';
import * as field from '../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';
import { nodeSpaceSchema } from '../snapshot/node-space.ts';
import { levelReportSchema } from './level-report.ts';

/** The state that a prospective member reports. */
const joinStateSchema = v.variant('phase', [
  /** The node has no data and waits to join. */
  v.object({
    phase: v.literal('joining'),
    nonce: v.string(),
    clusterName: v.string(),
    levels: levelReportSchema,
    space: nodeSpaceSchema,
  }),
  v.object({ phase: v.literal('member'), clusterId: v.string(), incarnation: field.count, levels: levelReportSchema }),
]);
export type JoinState = Infer<typeof joinStateSchema>;

export const joinStateRpc = defineRpc({ name: 'join.state', request: field.none, response: joinStateSchema });
