/** Compares the replica placement with the desired one. Plans are expensive, so each is cached by its inputs. */
import type { NodeId } from '../../core/ports/ids.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import {
  allPartitions,
  hasCrowdedHost,
  hasCrowdedZone,
  placementOf,
  planFor,
  targetsOf,
  type Cluster,
  type Target,
} from './placements.ts';
import type { MetadataState } from './state.ts';

export class Plans {
  readonly #map: PartitionMap;
  readonly #state: MetadataState;
  readonly #cache = new Map<PlanKind, { readonly inputs: string; readonly targets: readonly Target[] }>();

  constructor({ map, state }: { readonly map: PartitionMap; readonly state: MetadataState }) {
    this.#map = map;
    this.#state = state;
  }

  /** The moves that are still to be started or redirected. */
  targets(cluster: Cluster): readonly Target[] {
    if (this.#state.balance !== undefined) return this.#plan('balance', cluster);
    return this.#needsRepair(cluster) ? this.#plan('repair', cluster) : [];
  }

  /** Whether a rebalance should start: replicas are unbalanced, and the nodes available now can improve that. */
  needsRebalance(cluster: Cluster): boolean {
    const { balance, moves, nodes, partitions } = this.#state;
    if (balance !== undefined || moves.size > 0) return false;
    // The bootstrap placement is balanced by its own rule, which does not count the metadata group.
    if (nodes.size + partitions.size === 0) return false;
    // Quotas shift while a node restarts or is low on disk space. That alone must not move replicas back and forth.
    const healthy: Cluster = { ...cluster, isUp: (nodeId) => !cluster.isLost(nodeId), isLow: () => false };
    // A repair needs no rebalance, and may be waiting for a node or for disk space.
    const balances = ({ reason }: Target): boolean => reason === 'balance';
    return this.#plan('ideal', healthy).some(balances) && this.#plan('balance', cluster).some(balances);
  }

  #needsRepair(cluster: Cluster): boolean {
    const isLeaving = (nodeId: NodeId): boolean => {
      const standing = this.#map.node(nodeId)?.standing;
      // The directory still lists a wiped node that was removed before it had rejoined.
      return cluster.isLost(nodeId) || standing === 'draining' || standing === 'removed';
    };
    const hasGap = allPartitions(cluster).some((id) => {
      const placement = placementOf(cluster, id);
      return placement.length !== cluster.replicationFactor || placement.some(isLeaving);
    });
    return hasGap || hasCrowdedHost(cluster) || hasCrowdedZone(cluster);
  }

  #plan(kind: PlanKind, cluster: Cluster): readonly Target[] {
    const { isUp, isLost, isLow } = cluster;
    const moves = [...this.#state.moves.values()].map(({ revision }) => revision);
    const nodes = this.#map.nodes.map(({ nodeId }) => [isUp(nodeId), isLost(nodeId), isLow(nodeId)]);
    const inputs = JSON.stringify([this.#map.epoch, moves, nodes]);
    const cached = this.#cache.get(kind);
    if (cached?.inputs === inputs) return cached.targets;
    const targets = targetsOf(cluster, planFor(cluster, { balance: kind !== 'repair' }));
    this.#cache.set(kind, { inputs, targets });
    return targets;
  }
}

/** `repair` moves only what must move. `balance` also rebalances. `ideal` rebalances as if all nodes were healthy. */
type PlanKind = 'repair' | 'balance' | 'ideal';
