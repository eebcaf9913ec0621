/**
 * Notices a second cluster under the same names and addresses, from the handshakes that either side refuses. Clients may
 * then reach either one. Anyone can cause a refusal, so this only reports it. `duplicates.ts` decides whether to stop.
 */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { TransportConfig } from '../../../config/config.ts';
import type { NodeId } from '../../../core/ports/ids.ts';

export interface OtherClustersPorts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Pick<Logger, 'error'>;
  readonly config: Pick<TransportConfig, 'reconnectDelayMsMax' | 'connectTimeoutMs' | 'handshakeTimeoutMs'>;
}

export interface OtherMember {
  readonly nodeId: NodeId;
  readonly clusterId: string;
}

interface Refusals extends OtherMember {
  readonly count: number;
  readonly lastAtMs: number;
}

/**
 * A member redials without end. A single dial is no conflict: a cluster sends a removal notice to the address of a
 * drained node every 30 s, and that machine may have been reused.
 */
const refusalsMin = 3;
/** The sender chooses its name, so both the memory and the log need a limit. */
const nodesMax = 16;
const logEveryMs = 60_000;

export class OtherClusters {
  readonly #ports: OtherClustersPorts;
  readonly #refusals = new Map<NodeId, Refusals>();
  #loggedAtMs = -Infinity;

  constructor(ports: OtherClustersPorts) {
    this.#ports = ports;
  }

  /** A handshake with this node failed, in either direction, because it belongs to another cluster. */
  refused({ nodeId, clusterId }: OtherMember): void {
    const { clock, logger } = this.#ports;
    const nowMs = clock.monotonicMs();
    this.#forgetOld();
    const count = (this.#refusals.get(nodeId)?.count ?? 0) + 1;
    if (count === 1 && this.#refusals.size >= nodesMax) return;
    this.#refusals.set(nodeId, { nodeId, clusterId, count, lastAtMs: nowMs });
    if (count < refusalsMin || nowMs - this.#loggedAtMs < logEveryMs) return;
    this.#loggedAtMs = nowMs;
    logger.error(
      { peer: nodeId, clusterId },
      `two clusters use the same addresses: ${nodeId} belongs to another one, and clients may reach either. ` +
        'See docs/operations/recovery.md#two-clusters-have-formed',
    );
  }

  /** Undefined if there are none. */
  members(): OtherMember[] | undefined {
    this.#forgetOld();
    const lasting = [...this.#refusals.values()].filter(({ count }) => count >= refusalsMin);
    return lasting.length === 0 ? undefined : lasting.map(({ nodeId, clusterId }) => ({ nodeId, clusterId }));
  }

  #forgetOld(): void {
    const { clock, config } = this.#ports;
    // Allows for a failed attempt at another address of the node in between.
    const pauseMsMax = 2 * config.reconnectDelayMsMax + config.connectTimeoutMs + config.handshakeTimeoutMs;
    for (const { nodeId, lastAtMs } of this.#refusals.values()) {
      if (clock.monotonicMs() - lastAtMs > pauseMsMax) this.#refusals.delete(nodeId);
    }
  }
}
