/** Remembers what holds up the admission or removal of each node. Every step waits briefly, so only a lasting one counts. */
import type { Clock } from '../../../base/clock.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { Obstacle } from '../../admin/change-types.ts';
import { Headway } from '../../admin/headway.ts';

export class Holdups {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #byNode = new Map<NodeId, { readonly obstacle: Obstacle; readonly headway: Headway }>();

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Records the outcome of a step. */
  set(nodeId: NodeId, obstacle: Obstacle | undefined): void {
    if (obstacle === undefined) return void this.#byNode.delete(nodeId);
    this.#byNode.set(nodeId, { obstacle, headway: this.#byNode.get(nodeId)?.headway ?? new Headway(this.#clock) });
  }

  /** Forgets all other nodes. */
  retain(nodes: readonly NodeId[]): void {
    for (const nodeId of this.#byNode.keys()) if (!nodes.includes(nodeId)) this.#byNode.delete(nodeId);
  }

  lasting(): ReadonlyMap<NodeId, Obstacle> {
    const stalled = [...this.#byNode].filter(([, { headway }]) => headway.isStalled);
    return new Map(stalled.map(([nodeId, { obstacle }]) => [nodeId, obstacle]));
  }
}
