/**
 * Keeps the nodes' merges apart. Nodes that hold the same data fill up alike, and were often started together, so LevelDB merges on all of them at the same moment, and half a
 * minute long a put finds no majority whose disks and processors are free. But two nodes whose merges begin at different points of their cycles stay that far apart, as equal data
 * come to them at equal rates. So one early merge on one of them, once, is enough.
 *
 * Each node tells the others when a merge begins. Whoever hears it notes where it stands in its own cycle. Of nodes that are in step the one with the highest
 * name moves to the middle of the widest gap between the others, and the next of them follows a cycle later.
 *
 * Nothing but speed depends on it: a word that is lost or late costs a cycle.
 */
import type { Logger } from '../../base/logger.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { MergeCycle } from '../../storage/leveldb/merge-cycle.ts';
import { notification, tryCall } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';

export interface MergeSpacingOptions {
  readonly nodeId: NodeId;
  readonly cycle: Pick<MergeCycle, 'position' | 'onBegan' | 'mergeEarlyAt'>;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  /** Who is told. */
  readonly members: () => readonly NodeId[];
  readonly logger: Logger;
}

/** Announces the start of a compaction. */
const mergeRpc = notification('merge', () => ({}));

/** Whose merges begin within this part of a cycle of each other are in step. */
const inStep = 1 / 8;
/**
 * Nodes whose data differ fill up at different rates, so that each comes to be in step with each now and then, and leaves it again. An early merge takes fewer tables at a time, so
 * more is written for each byte in all: one in so many cycles costs next to nothing.
 */
const restCycles = 8;
/** Whoever was not heard for longer does not merge any more. */
const heardCyclesMax = 2;
/** Nobody waits for the answer. */
const requestTimeoutMs = 3000;

export class MergeSpacing {
  readonly #options: MergeSpacingOptions;
  /** Where this node stood when the others' last merges began: position, and in which cycle that was. */
  readonly #heard = new Map<NodeId, { readonly position: number; readonly cycle: number }>();
  #cycle = 0;
  #movesFrom = 0;

  constructor(options: MergeSpacingOptions) {
    this.#options = options;
    options.cycle.onBegan(() => this.#begun());
  }

  register(server: RpcRegistry): void {
    server.register(mergeRpc, (_request, from) => {
      const position = this.#options.cycle.position();
      // Beyond 1, this node's own compaction is late and about to begin.
      if (position !== undefined) this.#heard.set(from, { position: Math.min(position, 1), cycle: this.#cycle });
      return null;
    });
  }

  #begun(): void {
    this.#cycle += 1;
    this.#tell();
    for (const [peer, { cycle }] of this.#heard) if (this.#cycle - cycle > heardCyclesMax) this.#heard.delete(peer);
    if (this.#cycle >= this.#movesFrom) this.#maybeMove();
  }

  #maybeMove(): void {
    const { nodeId, cycle, logger } = this.#options;
    const together = [...this.#heard].filter(([, { position }]) => Math.min(position, 1 - position) < inStep);
    if (together.length === 0 || together.some(([peer]) => peer > nodeId)) return;
    const { middle, width } = widestGap([...this.#heard.values()].map(({ position }) => position));
    if (width / 2 < inStep) return;
    const peers = together.map(([peer]) => peer);
    logger.info(
      { peers, position: middle },
      'scheduling the next compaction early to avoid compacting together with peers',
    );
    cycle.mergeEarlyAt(middle);
    this.#movesFrom = this.#cycle + restCycles;
  }

  #tell(): void {
    const { nodeId, members, transport } = this.#options;
    for (const peer of members()) {
      if (peer === nodeId || !transport.connected(peer)) continue;
      void tryCall(transport, peer, mergeRpc, {}, requestTimeoutMs);
    }
  }
}

/** Between positions on a circle, from 0 to 1. Of equal ones the last: the more tables there are by then, the less an early merge costs. */
function widestGap(positions: readonly number[]): { readonly middle: number; readonly width: number } {
  const sorted = positions.toSorted((one, other) => one - other);
  let widest = { middle: 0, width: 0 };
  for (const [i, from] of sorted.entries()) {
    const width = (sorted[i + 1] ?? 1 + (sorted[0] as number)) - from;
    if (width >= widest.width) widest = { middle: (from + width / 2) % 1, width };
  }
  return widest;
}
