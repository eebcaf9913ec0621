/** The cluster as the controller plans with it: the map, the moves in flight, and what this node has observed. */
import type { NodeId } from '../../core/ports/ids.ts';
import { memberNodes } from '../map/partition-map.ts';
import type { Cluster } from './moves/placements.ts';
import type { TeamsGoal } from './moves/teams-goal.ts';
import type { ControllerPorts } from './ports.ts';
import type { DiskSurvey } from './space/disk-survey.ts';

export class ClusterView {
  readonly #ports: ControllerPorts;
  readonly #teams: TeamsGoal;
  /** Unreachable members, and the monotonic time at which each was first seen to be so in this term. */
  #downSince = new Map<NodeId, number>();
  #disks: DiskSurvey | undefined;

  constructor(ports: ControllerPorts, teams: TeamsGoal) {
    this.#ports = ports;
    this.#teams = teams;
  }

  current(): Cluster {
    const { map, state, transport, nodeId, config, clock, isLow } = this.#ports;
    const { virtualNodes, replaceDownAfterMs } = config.placement;
    const isUp = (other: NodeId): boolean => other === nodeId || transport.linked(other);
    const now = clock.monotonicMs();
    const recordedLost = state.lost?.record.nodes ?? [];
    const isOverdue = (other: NodeId): boolean => now - (this.#downSince.get(other) ?? now) >= replaceDownAfterMs;
    return {
      map,
      moves: state.moves,
      isUp,
      isLost: (other) => !isUp(other) && (isOverdue(other) || recordedLost.includes(other)),
      isLow,
      replicationFactor: map.replicationFactor,
      virtualNodes,
      teams: this.#teams.isWanted,
      bytesOf: (partition) => this.#disks?.totalsOf(partition).bytes ?? 0,
      disks: this.#disks,
    };
  }

  /** Notes which members are unreachable. Returns whether one of them is not lost yet, and so may be restarting. */
  observeNodes(): boolean {
    const { map, clock } = this.#ports;
    const { isUp, isLost } = this.current();
    const down = memberNodes(map).flatMap(({ nodeId }) => (isUp(nodeId) ? [] : [nodeId]));
    this.#downSince = new Map(down.map((nodeId) => [nodeId, this.#downSince.get(nodeId) ?? clock.monotonicMs()]));
    return !down.every(isLost);
  }

  /**
   * Stores which members are lost, if that has changed. Otherwise a new controller would take them to be restarting: it
   * would give up their stalled repairs as needless, and start no others until its own wait had ended.
   */
  async recordLost(deadlineAt: number): Promise<void> {
    const { map, state, writer } = this.#ports;
    const { isLost } = this.current();
    const nodes = memberNodes(map).flatMap(({ nodeId }) => (isLost(nodeId) ? [nodeId] : []));
    if (nodes.join() === (state.lost?.record.nodes ?? []).join()) return;
    const record = { type: 'lost', record: { nodes } } as const;
    await writer.write([{ type: 'put', record, revision: state.lost?.revision ?? 0 }], deadlineAt);
  }

  observeDisks(survey: DiskSurvey): void {
    this.#disks = survey;
  }

  /** Negative for a node that was not seen to be down. */
  downMs(nodeId: NodeId): number {
    return this.#ports.clock.monotonicMs() - (this.#downSince.get(nodeId) ?? Infinity);
  }

  /** Call it in each new term. A node that was down in an earlier one may have been up since. */
  reset(): void {
    this.#downSince.clear();
  }
}
