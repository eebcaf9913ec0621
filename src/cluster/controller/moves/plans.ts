/** Compares the replica placement with the desired one. Plans are expensive, so each is cached by its inputs. */
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { memberNodes, type PartitionMap } from '../../map/partition-map.ts';
import { allowsTeams } from '../../planner/teams.ts';
import {
  allPartitions,
  hasCrowdedHost,
  hasCrowdedZone,
  isLeaving,
  isRequired,
  placementOf,
  planFor,
  targetsOf,
  type Cluster,
  type PlacementTarget,
} from './placements.ts';
import type { MetadataState } from '../../metadata/state.ts';

interface Regrouping {
  /** Everything that the plan depends on, apart from the placement. */
  readonly inputs: string;
  /** Each group's nodes when the plan was made. */
  readonly origins: ReadonlyMap<PartitionId, readonly NodeId[]>;
  readonly targets: readonly PlacementTarget[];
}

export class Plans {
  readonly #map: PartitionMap;
  readonly #state: MetadataState;
  readonly #cache = new Map<PlanKind, { readonly inputs: string; readonly targets: readonly PlacementTarget[] }>();
  #regrouping: Regrouping | undefined;

  constructor({ map, state }: { readonly map: PartitionMap; readonly state: MetadataState }) {
    this.#map = map;
    this.#state = state;
  }

  /** The moves that are still to be started or redirected. */
  targets(cluster: Cluster): readonly PlacementTarget[] {
    if (this.#state.balance !== undefined) return this.#plan('balance', cluster);
    return this.#needsRepair(cluster) ? this.#plan('repair', cluster) : [];
  }

  /** Whether a rebalance should start: replicas are unbalanced, and the nodes available now can improve that. */
  needsRebalance(cluster: Cluster): boolean {
    const { balance, nodes, partitions } = this.#state;
    if (balance !== undefined) return false;
    // The bootstrap placement is balanced by its own rule, which does not count the metadata group.
    if (nodes.size + partitions.size === 0 && !formsTeams(cluster)) return false;
    // Quotas shift while a node restarts. That alone must not move replicas back and forth.
    const healthy: Cluster = { ...cluster, isUp: (nodeId) => !cluster.isLost(nodeId) };
    // A repair needs no rebalance, and may be waiting for a node or for disk space.
    const balances = ({ reason }: PlacementTarget): boolean => reason === 'balance';
    return this.#plan('ideal', healthy).some(balances) && this.#plan('balance', cluster).some(balances);
  }

  #needsRepair(cluster: Cluster): boolean {
    const hasGap = allPartitions(cluster).some((id) => {
      const placement = placementOf(cluster, id);
      return placement.length !== cluster.replicationFactor || placement.some((nodeId) => isLeaving(cluster, nodeId));
    });
    return hasGap || hasCrowdedHost(cluster) || hasCrowdedZone(cluster);
  }

  #plan(kind: PlanKind, cluster: Cluster): readonly PlacementTarget[] {
    const { isUp, isLost, isLow } = cluster;
    const moves = [...this.#state.moves.values()].map(({ revision }) => revision);
    const nodes = this.#map.nodes.map(({ nodeId }) => [isUp(nodeId), isLost(nodeId), isLow(nodeId)]);
    const inputs = JSON.stringify([this.#map.epoch, moves, nodes, cluster.teams]);
    const cached = this.#cache.get(kind);
    if (cached?.inputs === inputs) return cached.targets;
    const targets =
      kind === 'balance' && formsTeams(cluster)
        ? this.#regroup(
            cluster,
            JSON.stringify([this.#map.nodes, nodes, cluster.replicationFactor, allPartitions(cluster)]),
          )
        : targetsOf(cluster, planFor(cluster, { balance: kind !== 'repair' }));
    this.#cache.set(kind, { inputs, targets });
    return targets;
  }

  /**
   * Follows one plan to its end, unless the nodes or the groups change. Planning again after every move could alternate
   * between two sets of teams for ever. The metadata group moves last, because that may replace the controller.
   */
  #regroup(cluster: Cluster, inputs: string): readonly PlacementTarget[] {
    const rest = this.#regrouping?.inputs === inputs ? restOf(cluster, this.#regrouping) : [];
    if (rest.length > 0) return rest;
    this.#regrouping = undefined;
    const planned = targetsOf(cluster, planFor(cluster, { balance: true }));
    if (planned.some(isRequired)) return planned;
    const origins = new Map(allPartitions(cluster).map((id) => [id, placementOf(cluster, id)]));
    this.#regrouping = { inputs, origins, targets: planned.toReversed() };
    return this.#regrouping.targets;
  }
}

function formsTeams({ map, teams, replicationFactor: factor }: Cluster): boolean {
  return teams === true && allowsTeams({ nodes: memberNodes(map).length, factor });
}

/** The moves that have not started. None if a group has changed in another way, which voids the plan. */
function restOf(cluster: Cluster, { origins, targets }: Regrouping): readonly PlacementTarget[] {
  const goals = new Map(targets.map(({ partition, target }) => [partition, target]));
  const isValid = [...origins].every(([id, origin]) => {
    const current = placementOf(cluster, id);
    // After its `firstHop`, a group has nodes of both.
    const expected = [...origin, ...(goals.get(id) ?? [])];
    return current.length === origin.length && current.every((nodeId) => expected.includes(nodeId));
  });
  if (!isValid) return [];
  return targets.filter(({ partition, target }) => keyOf(placementOf(cluster, partition)) !== keyOf(target));
}

function keyOf(nodes: readonly NodeId[]): string {
  return nodes.toSorted().join();
}

/** `repair` moves only what must move. `balance` also rebalances. `ideal` rebalances as if all nodes were healthy. */
type PlanKind = 'repair' | 'balance' | 'ideal';
