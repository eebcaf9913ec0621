/** The peer messages of the bootstrap protocol, and their validation. */
import * as v from 'valibot';
import * as field from '../../network/rpc/fields.ts';
import { refusedInFullSchema } from '../../network/rpc/refusal.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';
import { levelSchema, levelReportSchema } from '../features/level-report.ts';

/** Whether an operator has asked a member that waits for one to create the cluster. */
const permitSchema = v.picklist(['awaited', 'given']);
export type Permit = Infer<typeof permitSchema>;

const memberFields = {
  founding: v.string(),
  /** Identifies the member's current start. */
  nonce: field.hex32,
  levels: levelReportSchema,
};

/** The response to `formation.state`: an initial member's durable state. */
const memberStateSchema = v.variant('phase', [
  v.object({
    phase: v.literal('unformed'),
    clusterId: field.none,
    ...memberFields,
    permit: field.lenient(permitSchema),
  }),
  v.object({ phase: v.picklist(['prepared', 'formed']), clusterId: field.hex32, ...memberFields }),
]);
export type InitialMemberState = Infer<typeof memberStateSchema>;

/** 'formation.prepare'. */
const prepareSchema = v.object({
  clusterId: field.hex32,
  founding: v.string(),
  /** Identifies the start of the receiver for which the request is meant. */
  nonce: field.hex32,
  /** The feature level to promise. */
  level: levelSchema,
});
export type PrepareRequest = Infer<typeof prepareSchema>;

const prepareResponseSchema = v.variant('type', [v.object({ type: v.literal('prepared') }), refusedInFullSchema]);

/** Asks an initial member for its durable state. The caller sends its own member list for comparison. */
export const formationStateRpc = defineRpc({
  name: 'formation.state',
  request: v.fallback(v.object({ founding: v.optional(v.string()) }), {}),
  response: memberStateSchema,
});

export const formationPrepareRpc = defineRpc({
  name: 'formation.prepare',
  request: prepareSchema,
  response: prepareResponseSchema,
  malformedReply: { type: 'refused', reason: 'malformed request' },
});
