/** The peer calls of `leader-fitness.ts`. */
import * as v from 'valibot';
import * as field from '../../network/rpc/fields.ts';
import { defineNotification } from '../../network/rpc/schema.ts';
import { penaltyMsMax, unfitCauses, type Penalty } from './leader-penalties.ts';

const causeSchema = v.picklist(unfitCauses);

/** Omits a penalty whose cause only a newer release knows. */
export const penaltiesSchema = field.validItems<Penalty>(
  v.object({ nodeId: field.nodeId, cause: causeSchema, remainingMs: field.countCutTo(penaltyMsMax) }),
);

/** The caller has had an incident that only it can see. It was out of touch for `pauseMs`. */
export const incidentRpc = defineNotification(
  'leaders.incident',
  v.object({ cause: causeSchema, pauseMs: field.count }),
);

/** The running penalties in the caller's own record. */
export const penaltiesRpc = defineNotification('leaders.penalties', penaltiesSchema);
