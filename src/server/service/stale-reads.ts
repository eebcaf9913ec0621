/** Single-key reads that may return stale data. */
import type { KvOutcome } from '../../cluster/routing/requests.ts';
import type { ServicePorts } from './backend.ts';
import { deadlineOf, forwarded, timeoutOf, type RequestContext } from './context.ts';

export interface Consistency {
  /** `fallback` reads linearizably, and stale if no leader responds in time. */
  readonly level: 'linearizable' | 'stale' | 'fallback';
  /** Infinity accepts any age. */
  readonly stalenessMsMax: number;
}

export const linearizable: Consistency = { level: 'linearizable', stalenessMsMax: Infinity };

export function readStale(
  ports: ServicePorts,
  key: Uint8Array,
  { stalenessMsMax }: Consistency,
  context: RequestContext,
): Promise<KvOutcome> {
  return ports.backend.execute({ type: 'stale', key, stalenessMsMax }, forwarded(context, deadlineOf(ports, context)));
}

/**
 * Reserves part of the timeout for the stale read. It never redirects, because a client that is sent to a leader that
 * then fails would have nothing to fall back on.
 */
export async function readOrFallBack(
  ports: ServicePorts,
  key: Uint8Array,
  consistency: Consistency,
  context: RequestContext,
): Promise<KvOutcome> {
  const reservedMs = Math.min(ports.limits.staleReadTimeoutMs, timeoutOf(ports, context) / 2);
  const deadlineAt = deadlineOf(ports, context);
  const outcome = await ports.backend.execute({ type: 'read', key }, forwarded(context, deadlineAt - reservedMs));
  if (!isLeaderUnavailable(outcome)) return outcome;
  const timeoutMs = Math.max(1, deadlineAt - ports.clock.monotonicMs());
  const stale = await readStale(ports, key, consistency, { ...context, timeoutMs });
  return stale.type === 'stale_value' || stale.type === 'too_stale' ? stale : outcome;
}

function isLeaderUnavailable(outcome: KvOutcome): boolean {
  if (outcome.type === 'overloaded') return outcome.congested === true;
  return outcome.type === 'no_leader' || outcome.type === 'partition_stopped' || outcome.type === 'shutting_down';
}
