/** Tracks a node that joined with no data until all replicas are restored. */
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import { stayOf } from '../../../cluster/map/records.ts';
import { lackingReplicas } from '../../../cluster/map/partition-map.ts';
import type { Logger } from '../../../base/logger.ts';
import type { NodeIdentity } from '../../../core/ports/identity.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { RebuildNote } from '../../../storage/directory/set-aside.ts';

export interface RebuildingOptions {
  readonly map: LiveMap;
  readonly nodeId: NodeId;
  readonly note: RebuildNote;
  readonly logger: Pick<Logger, 'info'>;
  /** Called once: nobody has to know of it any more. */
  readonly onWhole: () => void;
}

/**
 * All partitions of the cluster have as many replicas as they should, by the directory, which names a replica once it votes: what was lost with the disk has
 * been made good, here or elsewhere. Until then the node is not ready, so that whoever restarts nodes one after the other waits: with disks that are lost
 * at each restart, the second one would else take a majority of what the first has not got again.
 */
export class Rebuilding {
  readonly #options: RebuildingOptions;
  #whole = false;

  constructor(options: RebuildingOptions) {
    this.#options = options;
    options.map.onChange(() => this.#look());
    this.#look();
  }

  /** Why the node is not ready; undefined once it is whole. */
  reason(): string | undefined {
    if (this.#whole) return undefined;
    const { map, nodeId, note } = this.#options;
    const lacking = this.#lacking();
    const what =
      map.node(nodeId)?.standing === 'up'
        ? `partitions ${lacking.join(', ')} lack a replica`
        : 'waiting to be added to the cluster';
    return `rebuilding (${note.reason}): ${what}`;
  }

  #look(): void {
    const { map, nodeId, note, logger, onWhole } = this.#options;
    if (this.#whole || map.node(nodeId)?.standing !== 'up' || this.#lacking().length > 0) return;
    this.#whole = true;
    onWhole();
    const rest = note.movedTo === undefined ? '' : ': delete the quarantined directory once you have checked the data';
    logger.info(note, `rebuild complete${rest}`);
  }

  #lacking(): readonly number[] {
    return lackingReplicas(this.#options.map);
  }
}

/**
 * Whether the cluster has removed all replicas of this node and expects it to rejoin empty. That happens when a
 * directory is unquarantined after the node had asked to rejoin. The node would otherwise stay `joining` forever.
 */
export function isSuperseded(
  map: LiveMap,
  { nodeId, incarnation }: Pick<NodeIdentity, 'nodeId' | 'incarnation'>,
): boolean {
  if (map.node(nodeId)?.standing !== 'joining' || map.stayOf(nodeId) <= stayOf(incarnation)) return false;
  return [map.metadata, ...map.partitions].every(({ replicas }) => replicas.every((one) => one.nodeId !== nodeId));
}
