/**
 * Decides whether the cluster keeps its replicas in teams. Regrouping a large cluster copies about half of its data, so
 * that starts by itself only in a new cluster, or one that has just become large enough. Others wait for an operator's
 * rebalance. The decision is recorded, and then applies to every later plan.
 *
 * Such a rebalance copies 20 to 60% of the replicas. Regrouping waits while a node drains, so moves may follow a drain.
 */
import { memberNodes, type PartitionMap } from '../../map/partition-map.ts';
import { allowsTeams } from '../../planner/teams.ts';
import type { PartitioningGoal } from '../splits/partitioning-goal.ts';
import type { MetadataWriter, RecordChange } from '../../metadata/writer.ts';

export interface TeamsGoalPorts {
  readonly map: PartitionMap;
  readonly writer: MetadataWriter;
  /** Whether this process took part in the bootstrap. An upgrade restarts it, so that never counts. */
  readonly hasBootstrapped: () => boolean;
}

export class TeamsGoal {
  readonly #ports: TeamsGoalPorts;
  readonly #goal: PartitioningGoal;
  #wasSmall = false;

  constructor(ports: TeamsGoalPorts, goal: PartitioningGoal) {
    this.#ports = ports;
    this.#goal = goal;
  }

  get isWanted(): boolean {
    return this.#goal.record.teams === true || this.#wasSmall || this.#ports.hasBootstrapped();
  }

  /** Call it in every pass. */
  async step(deadlineAt: number): Promise<void> {
    this.#wasSmall ||= this.#isSmall();
    const changes = this.isWanted ? this.adoption() : [];
    if (changes.length > 0) await this.#ports.writer.write(changes, deadlineAt);
  }

  /** The write that records the decision, if one is needed. */
  adoption(): readonly RecordChange[] {
    return this.#goal.record.teams === true || this.#isSmall() ? [] : [this.#goal.change({ teams: true })];
  }

  #isSmall(): boolean {
    const { map } = this.#ports;
    return !allowsTeams({ nodes: memberNodes(map).length, factor: map.replicationFactor });
  }
}
