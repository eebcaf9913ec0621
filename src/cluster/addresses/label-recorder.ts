/**
 * The controller's part in a change of labels. It writes all announced changes together once they have settled, so the
 * planner does not see a half-labelled cluster. Every node receives the announcements, so a successor only waits again.
 */
import type { Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { memberNodes } from '../map/partition-map.ts';
import type { NodeRecord, Revised } from '../map/records.ts';
import type { RecordChange } from '../metadata/writer.ts';
import { editedLabels, labelsSettleMs } from './label-edits.ts';
import { joinedNodeRecord, type RecordAddressesPorts } from './record-addresses.ts';

export interface LabelRecorderPorts extends RecordAddressesPorts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

export class LabelRecorder {
  readonly #ports: LabelRecorderPorts;
  /** The labels that wait, as JSON. They outlast a restart of their node, so a crash loop does not delay the others. */
  readonly #seen = new Map<NodeId, string>();
  #settledAt = 0;

  constructor(ports: LabelRecorderPorts) {
    this.#ports = ports;
  }

  /** Call in each new term. */
  reset(): void {
    this.#seen.clear();
  }

  async step(deadlineAt: number): Promise<void> {
    const { map, writer, clock, logger } = this.#ports;
    const changed = this.#changedRecords();
    if (changed.length === 0) return this.reset();
    for (const { record } of changed) this.#observe(record);
    // Once every member has changed, there is no further restart to wait for.
    if (changed.length < memberNodes(map).length && clock.monotonicMs() < this.#settledAt) return;
    const puts = changed.map(({ record, revision }): RecordChange => {
      return { type: 'put', record: { type: 'node', record }, revision };
    });
    if ((await writer.write(puts, deadlineAt)) !== 'written') return;
    logger.info({ peers: changed.map(({ record }) => record.nodeId) }, 'recorded the new labels of members');
  }

  #changedRecords(): Revised<NodeRecord>[] {
    const { map } = this.#ports;
    return map.nodes.flatMap(({ nodeId }) => {
      const known = joinedNodeRecord(this.#ports, nodeId);
      if (known === undefined) return [];
      const labels = editedLabels(known.record.labels, map.announced(nodeId)?.labelEdits);
      return labels === undefined ? [] : { record: { ...known.record, labels }, revision: known.revision };
    });
  }

  #observe({ nodeId, labels }: NodeRecord): void {
    const { clock, logger } = this.#ports;
    const text = JSON.stringify(labels);
    if (this.#seen.get(nodeId) === text) return;
    this.#seen.set(nodeId, text);
    this.#settledAt = clock.monotonicMs() + labelsSettleMs;
    logger.info({ peer: nodeId, labels, waitMs: labelsSettleMs }, 'peer announced new labels; waiting for others');
  }
}
