/** What the nodes report about the partitions' sizes and their disks, and which splits fit on those disks. */
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { PartitionDescriptor } from '../../map/descriptors.ts';
import { spareBytesAbove } from '../../split/space.ts';
import { DiskBudget } from '../space/disk-budget.ts';
import { DiskSurvey, type SurveyPorts } from '../space/disk-survey.ts';

/** The measurements are fixed. The splits and moves in flight are read at each call, so later ones count too. */
export class SplitSurvey {
  readonly #ports: SurveyPorts;
  readonly #disks: DiskSurvey;

  static async take(ports: SurveyPorts): Promise<SplitSurvey> {
    return new SplitSurvey(ports, await DiskSurvey.take(ports));
  }

  constructor(ports: SurveyPorts, disks: DiskSurvey) {
    this.#ports = ports;
    this.#disks = disks;
  }

  readonly bytesOf = (id: PartitionId): number => this.#disks.totalsOf(id).bytes;

  leaderOf(id: PartitionId): NodeId | undefined {
    return this.#disks.newest(id)?.leader;
  }

  /** Whether the partition's size may be stale, or is that of an unfinished restore. */
  isUnsettled(id: PartitionId): boolean {
    const leader = this.leaderOf(id);
    return leader === undefined || !this.#disks.reports.has(leader) || this.#disks.newest(id)?.restoring === true;
  }

  /** Names the nodes that lack the space to split the partition, either alone or beside the splits and moves in flight. */
  shortage({ id, replicas }: PartitionDescriptor, when: 'alone' | 'now'): string | undefined {
    const { map, state } = this.#ports;
    const cluster = { map, moves: state.moves, isLow: () => false };
    const budget = when === 'now' ? new DiskBudget(cluster, this.#disks) : undefined;
    const needs = replicas.flatMap(({ nodeId }) => {
      const space = this.#disks.spaceOf(nodeId);
      if (space === undefined) return [];
      const claimedBytes = budget?.claimedBytes(nodeId) ?? 0;
      const sharing = replicas.filter((replica) => this.#disks.sharing(nodeId).includes(replica.nodeId));
      const splitBytes = sharing.reduce((sum, replica) => sum + this.#disks.splitBytes(id, replica.nodeId), 0);
      const lackingBytes = splitBytes + claimedBytes - spareBytesAbove(space);
      return lackingBytes > 0 ? { text: `${nodeId} needs ${Math.ceil(lackingBytes / 2 ** 20)} MiB`, claimedBytes } : [];
    });
    const [first, ...others] = needs;
    if (first === undefined) return undefined;
    const beside = first.claimedBytes > 0 ? ' while other splits or moves are running' : '';
    const rest = others.map(({ text }) => `, and ${text} more`).join('');
    return `${first.text} more free disk space to split partition ${id}${beside}${rest}`;
  }
}
