/** Tracks a node that joined with no data until all replicas are restored. */
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import { allGroups, lackingReplicas } from '../../../cluster/map/partition-map.ts';
import { membershipOf } from '../../../cluster/map/records.ts';
import type { Logger } from '../../../base/logger.ts';
import type { NodeIdentity } from '../../../core/ports/identity.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { RebuildNote } from '../../../storage/directory/quarantine-directory.ts';

export interface RebuildingOptions {
  readonly map: LiveMap;
  readonly nodeId: NodeId;
  readonly note: RebuildNote;
  readonly logger: Pick<Logger, 'info'>;
  /** Called once, when the rebuild is complete and its note can be deleted. */
  readonly onRebuilt: () => void;
}

/**
 * The rebuild is complete when the map, which lists a replica once it votes, shows every partition at full strength, on
 * this node or elsewhere. Until then the node is not ready, so that a rolling restart waits. Otherwise, with disks that
 * are lost at each restart, restarting the next node would destroy a majority of some partition.
 */
export class Rebuilding {
  readonly #options: RebuildingOptions;
  #isComplete = false;

  constructor(options: RebuildingOptions) {
    this.#options = options;
    options.map.onChange(() => this.#check());
    this.#check();
  }

  /** Why the node is not ready. Undefined once the rebuild is complete. */
  reason(): string | undefined {
    if (this.#isComplete) return undefined;
    const { map, nodeId, note } = this.#options;
    const lacking = lackingReplicas(map);
    const detail =
      map.node(nodeId)?.standing === 'up'
        ? `partitions ${lacking.join(', ')} lack a replica`
        : 'waiting to be added to the cluster';
    return `rebuilding (${note.reason}): ${detail}`;
  }

  #check(): void {
    const { map, nodeId, note, logger, onRebuilt } = this.#options;
    if (this.#isComplete || map.node(nodeId)?.standing !== 'up' || lackingReplicas(map).length > 0) return;
    this.#isComplete = true;
    onRebuilt();
    const rest = note.movedTo === undefined ? '' : ': delete the quarantined directory once you have checked the data';
    logger.info(note, `rebuild complete${rest}`);
  }
}

/**
 * Whether the cluster has removed all replicas of this node and expects it to rejoin empty. That happens when a
 * directory is unquarantined after the node had asked to rejoin. The node would otherwise stay `joining` forever.
 */
export function isSuperseded(
  map: LiveMap,
  { nodeId, startCount }: Pick<NodeIdentity, 'nodeId' | 'startCount'>,
): boolean {
  if (map.node(nodeId)?.standing !== 'joining' || map.membershipOf(nodeId) <= membershipOf(startCount)) return false;
  return allGroups(map).every(({ replicas }) => replicas.every((one) => one.nodeId !== nodeId));
}
