import type { LimitsConfig } from '../../config/config.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';

interface PeerDeadlinePorts {
  readonly limits: Pick<LimitsConfig, 'forwardReturnMs'>;
  readonly transport: Pick<Transport, 'roundTripMs'>;
}

/**
 * How much of `leftMs` a peer may spend on a request. Its refusal must arrive in time, or the caller reports an unknown
 * outcome for a write that was not applied. The distance takes at most half, because a measurement can be too long.
 */
export function remainingAtPeer({ limits, transport }: PeerDeadlinePorts, peer: NodeId, leftMs: number): number {
  const travelMs = Math.floor(Math.min(transport.roundTripMs(peer) ?? 0, leftMs / 2));
  return Math.max(1, leftMs - limits.forwardReturnMs - travelMs);
}
