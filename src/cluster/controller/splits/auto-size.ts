/** The partitions that `auto` wants to split because of their size. */
import type { Config } from '../../../config/config.ts';
import type { PartitionDescriptor } from '../../map/descriptors.ts';
import type { LiveMap } from '../../map/live-map.ts';
import type { PartitioningGoal } from './partitioning-goal.ts';
import type { SplitSurvey } from './split-survey.ts';

export interface AutoSizePorts {
  readonly map: LiveMap;
  readonly config: Pick<Config, 'placement'>;
}

/** A partition is split once its replica would take longer than this to rebuild. */
const rebuildSecondsMax = 180;
/** The size for the default move rate. An operator may lower the rate for a while, which must cause no split. */
const splitBytesMin = rebuildSecondsMax * 16 * 2 ** 20;

export class AutoSize {
  readonly #ports: AutoSizePorts;
  readonly #goal: PartitioningGoal;

  constructor(ports: AutoSizePorts, goal: PartitioningGoal) {
    this.#ports = ports;
    this.#goal = goal;
  }

  /** The partitions above the size, largest first. */
  oversized(survey: SplitSurvey): readonly PartitionDescriptor[] {
    const { bytesOf } = survey;
    const bytesMax = Math.max(this.#recordedBytes(), this.#configuredBytes());
    return this.#ports.map.partitions
      .filter(({ id }) => bytesOf(id) > bytesMax && !survey.isUnsettled(id))
      .sort((one, other) => bytesOf(other.id) - bytesOf(one.id));
  }

  /**
   * The size to record once a raised move rate has let a partition grow beyond the recorded one. That partition then
   * stays whole if the rate is lowered again, or if a node with a lower rate becomes the controller.
   */
  review({ bytesOf }: SplitSurvey): number | undefined {
    const largest = Math.max(...this.#ports.map.partitions.map(({ id }) => bytesOf(id)));
    if (Math.min(largest, this.#configuredBytes()) <= this.#recordedBytes()) return undefined;
    return Math.min(2 * largest, this.#configuredBytes());
  }

  #recordedBytes(): number {
    return this.#goal.record.autoBytes ?? splitBytesMin;
  }

  #configuredBytes(): number {
    return rebuildSecondsMax * this.#ports.config.placement.moveBytesPerSecondMax;
  }
}
