/** Reads and writes the record that says which splits are wanted, and whether they are paused. */
import { abandonedForDisk } from '../../../api/texts/split-delays.ts';
import type { Clock } from '../../../base/clock.ts';
import { parseBootstrapList } from '../../map/bootstrap-list.ts';
import type { PartitioningRecord, SplitPause } from '../../map/split-records.ts';
import type { MetadataState } from '../../metadata/state.ts';
import type { MetadataWriter, RecordChange } from '../../metadata/writer.ts';

export interface GoalPorts {
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly clock: Clock;
  readonly cluster: { readonly founding: string };
}

/** The time that an operator has to free disk space or to switch `auto` off, after a split was abandoned. */
const pauseMs = 60 * 60_000;

export class PartitioningGoal {
  readonly #ports: GoalPorts;
  /** In force until the record is written. */
  readonly #initial: PartitioningRecord;

  constructor(ports: GoalPorts) {
    const parsed = parseBootstrapList(ports.cluster.founding);
    this.#ports = ports;
    this.#initial = { count: 1, auto: parsed.type === 'founding' && parsed.bootstrap.partitions === 'auto' };
  }

  get record(): PartitioningRecord {
    return this.#ports.state.partitioning?.record ?? this.#initial;
  }

  /** The pause that is in force. One that a wrong clock has dated far ahead does not count. */
  get pause(): SplitPause | undefined {
    const { pause } = this.record;
    return pause && Math.abs(this.#ports.clock.wallMs() - pause.sinceMs) < pauseMs ? pause : undefined;
  }

  pauseFromNow(cause: SplitPause['cause']): SplitPause {
    return { cause, sinceMs: Math.floor(this.#ports.clock.wallMs()) };
  }

  /** Says why no split starts, for how long, and how to go on. */
  describe({ cause, sinceMs }: SplitPause): string {
    const left = minutesText(sinceMs + pauseMs - this.#ports.clock.wallMs());
    if (cause === 'cancelled') {
      const advice = 'run "flotilla partition auto on" to resume now, or "flotilla partition auto off" to stop them';
      return `after a cancel, automatic splits resume in ${left}: ${advice}`;
    }
    const request = this.record.auto ? 'run "flotilla partition auto on"' : 'request the split again';
    return `${abandonedForDisk}, so none starts by itself for ${left}: free space, then ${request}`;
  }

  /** A write of these fields, which fails if the record changes after this call. */
  change(fields: Partial<PartitioningRecord>): RecordChange {
    const record = { type: 'partitioning', record: { ...this.record, ...fields } } as const;
    return { type: 'put', record, revision: this.#ports.state.partitioning?.revision ?? 0 };
  }

  /** Resolves with whether the write is known to have been applied. */
  async write(fields: Partial<PartitioningRecord>, deadlineAt: number): Promise<boolean> {
    return (await this.#ports.writer.write([this.change(fields)], deadlineAt)) === 'written';
  }
}

export function minutesText(ms: number): string {
  const minutes = Math.ceil(ms / 60_000);
  return minutes > 1 ? `${minutes} minutes` : 'less than a minute';
}
