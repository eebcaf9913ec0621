/** Remembers what holds up the join or removal of each node. Every step waits briefly, so only a lasting one counts. */
import type { Clock } from '../../../base/clock.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { BlockReason } from '../../admin/change-types.ts';
import { StallDetector } from '../../admin/stall-detector.ts';

export class BlockedNodes {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #byNode = new Map<NodeId, { readonly blockReason: BlockReason; readonly stallDetector: StallDetector }>();

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Records the outcome of a step. */
  set(nodeId: NodeId, blockReason: BlockReason | undefined): void {
    if (blockReason === undefined) return void this.#byNode.delete(nodeId);
    this.#byNode.set(nodeId, {
      blockReason,
      stallDetector: this.#byNode.get(nodeId)?.stallDetector ?? new StallDetector(this.#clock),
    });
  }

  /** Forgets all other nodes. */
  retain(nodes: readonly NodeId[]): void {
    for (const nodeId of this.#byNode.keys()) if (!nodes.includes(nodeId)) this.#byNode.delete(nodeId);
  }

  lasting(): ReadonlyMap<NodeId, BlockReason> {
    const stalled = [...this.#byNode].filter(([, { stallDetector }]) => stallDetector.isStalled);
    return new Map(stalled.map(([nodeId, { blockReason }]) => [nodeId, blockReason]));
  }
}
