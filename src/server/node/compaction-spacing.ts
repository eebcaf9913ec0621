/**
 * Staggers LevelDB compactions across nodes.
 *
 * Nodes that hold the same data fill up at the same rate and often start together, so they all compact at the same
 * time. For half a minute, a put then finds no majority with idle disks and CPUs. But nodes whose cycles are offset
 * stay offset, because they receive the same data at the same rate. One early compaction on one node is enough.
 *
 * Each node announces the start of a compaction, and its peers record their position in their own cycles. Of the nodes
 * that are in step, the one with the highest name moves to the middle of the widest gap between the others. The next
 * one follows a cycle later. Staggering by the clock instead would double the bytes written.
 *
 * Only performance depends on this. A lost or late announcement costs one cycle.
 */
import * as v from 'valibot';
import type { Logger } from '../../base/logger.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { CompactionCycle } from '../../storage/leveldb/compaction-cycle.ts';
import { tryCall } from '../../network/rpc/rpc.ts';
import { defineNotification } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';

export interface CompactionSpacingOptions {
  readonly nodeId: NodeId;
  readonly cycle: Pick<CompactionCycle, 'position' | 'onBegan' | 'compactEarlyAt'>;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  readonly members: () => readonly NodeId[];
  readonly logger: Logger;
}

/** Announces the start of a compaction. */
const compactionRpc = defineNotification('merge', v.fallback(v.object({}), {}));

/** Nodes are in step if their compactions start within this fraction of a cycle. */
const inStepFraction = 1 / 8;
/**
 * The minimum number of cycles between moves. Nodes with different data fill up at different rates, so they drift in
 * and out of step. An early compaction takes fewer tables and so raises write amplification, but negligibly at this
 * frequency.
 */
const restCycles = 8;
/** A peer that has announced nothing for longer is assumed to have stopped compacting. */
const silentCyclesMax = 2;
/** The response is ignored. */
const requestTimeoutMs = 3000;

export class CompactionSpacing {
  readonly #options: CompactionSpacingOptions;
  /** This node's position and cycle when each peer's latest compaction started. */
  readonly #peerPositions = new Map<NodeId, { readonly position: number; readonly cycle: number }>();
  #cycle = 0;
  #movesFrom = 0;

  constructor(options: CompactionSpacingOptions) {
    this.#options = options;
    options.cycle.onBegan(() => this.#compactionStarted());
  }

  register(server: RpcRegistry): void {
    server.register(compactionRpc, (_request, from) => {
      const position = this.#options.cycle.position();
      // Beyond 1, this node's own compaction is late and about to begin.
      if (position !== undefined)
        this.#peerPositions.set(from, { position: Math.min(position, 1), cycle: this.#cycle });
      return null;
    });
  }

  #compactionStarted(): void {
    this.#cycle += 1;
    this.#announce();
    for (const [peer, { cycle }] of this.#peerPositions)
      if (this.#cycle - cycle > silentCyclesMax) this.#peerPositions.delete(peer);
    if (this.#cycle >= this.#movesFrom) this.#maybeMove();
  }

  #maybeMove(): void {
    const { nodeId, cycle, logger } = this.#options;
    const together = [...this.#peerPositions].filter(
      ([, { position }]) => Math.min(position, 1 - position) < inStepFraction,
    );
    if (together.length === 0 || together.some(([peer]) => peer > nodeId)) return;
    const { middle, width } = widestGap([...this.#peerPositions.values()].map(({ position }) => position));
    if (width / 2 < inStepFraction) return;
    const peers = together.map(([peer]) => peer);
    logger.info(
      { peers, position: middle },
      'scheduling the next compaction early to avoid compacting together with peers',
    );
    cycle.compactEarlyAt(middle);
    this.#movesFrom = this.#cycle + restCycles;
  }

  #announce(): void {
    const { nodeId, members, transport } = this.#options;
    for (const peer of members()) {
      if (peer === nodeId || !transport.connected(peer)) continue;
      void tryCall(transport, peer, compactionRpc, {}, requestTimeoutMs);
    }
  }
}

/** Positions are on a circle from 0 to 1. A tie goes to the last gap, where an early compaction has more tables. */
function widestGap(positions: readonly number[]): { readonly middle: number; readonly width: number } {
  const sorted = positions.toSorted((one, other) => one - other);
  let widest = { middle: 0, width: 0 };
  for (const [i, from] of sorted.entries()) {
    const width = (sorted[i + 1] ?? 1 + (sorted[0] as number)) - from;
    if (width >= widest.width) widest = { middle: (from + width / 2) % 1, width };
  }
  return widest;
}
