/** The peer calls of `leader-fitness.ts`. */
import { fieldsOf, isCount } from '../../base/shapes.ts';
import { notification } from '../../network/rpc/rpc.ts';
import { isNodeId } from '../../network/rpc/shapes.ts';
import { penaltyMsMax, unfitCauses, type Penalty } from './leader-penalties.ts';

/** The caller has had an incident that only it can see. It was out of touch for `pauseMs`. */
export const incidentRpc = notification('leaders.incident', (payload) => {
  const { cause: sentCause, pauseMs } = fieldsOf(payload);
  const cause = unfitCauses.find((known) => known === sentCause);
  return cause !== undefined && isCount(pauseMs) ? { cause, pauseMs } : undefined;
});

/** The running penalties in the caller's own record. */
export const penaltiesRpc = notification('leaders.penalties', decodePenalties);

/** Omits a penalty whose cause only a newer release knows. */
export function decodePenalties(payload: unknown): readonly Penalty[] | undefined {
  if (!Array.isArray(payload)) return undefined;
  return payload.map(fieldsOf).flatMap(({ nodeId, cause: sentCause, remainingMs }) => {
    const cause = unfitCauses.find((known) => known === sentCause);
    if (cause === undefined || !isNodeId(nodeId) || !isCount(remainingMs)) return [];
    return { nodeId, cause, remainingMs: Math.min(remainingMs, penaltyMsMax) };
  });
}
