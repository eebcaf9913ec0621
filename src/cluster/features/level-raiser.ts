/**
 * The controller's part in raising the cluster's feature level:
 * 1. It records `raising` in the metadata group.
 * 2. Every member, including joining ones, promises the level: it syncs it into its identity, after which older builds
 *    refuse its directory.
 * 3. It records `active`.
 *
 * Safety: once a level is active, no build below it can host a replica, where it would stop at an unknown command.
 * - Only durable promises count. A node that merely runs a new build could be downgraded afterwards.
 * - A node that is added after step 1 promises the level as part of its join. One that was checked before step 1
 *   is either a member by then, or its addition fails, because that write compares the revision of the level record.
 * - A member that has not promised yet may run an old build, lead the metadata group and add nodes without any check.
 *   So the members are read linearizably after the promises have arrived, when no such controller can exist any more.
 */
import type { Logger } from '../../base/logger.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';
import type { LevelRecord } from '../map/records.ts';
import type { MetadataState } from '../metadata/state.ts';
import type { MetadataWriter } from '../metadata/writer.ts';
import type { LevelExchange } from './level-exchange.ts';
import type { NodeLevels } from './node-levels.ts';

export interface LevelRaiserPorts {
  readonly map: Pick<PartitionMap, 'nodes'>;
  readonly state: Pick<MetadataState, 'level' | 'loaded'>;
  readonly writer: Pick<MetadataWriter, 'write'>;
  readonly levels: Pick<NodeLevels, 'active'>;
  readonly levelExchange: Pick<LevelExchange, 'raiseAll'>;
  /** Whether this node leads the metadata group and has applied everything that was committed before the call. */
  readonly confirm: (deadlineAt: number) => Promise<boolean>;
  readonly logger: Logger;
}

export class LevelRaiser {
  readonly #ports: LevelRaiserPorts;

  constructor(ports: LevelRaiserPorts) {
    this.#ports = ports;
  }

  /** Step 1, unless this level or a higher one is recorded already. */
  async begin(level: number, deadlineAt: number): Promise<void> {
    const known = this.#ports.state.level;
    if (known !== undefined && known.record.level >= level) return;
    await this.#write({ level, phase: 'raising' }, known?.revision ?? 0, deadlineAt);
  }

  /** Steps 2 and 3. Needs nothing but the record, so any later controller continues. */
  async step(deadlineAt: number): Promise<void> {
    const { map, state, levels, levelExchange, confirm } = this.#ports;
    if (state.level?.record.phase !== 'raising') return;
    const { record, revision } = state.level;
    const { level } = record;
    const reports = await levelExchange.raiseAll({ promised: level, active: levels.active() });
    const hasPromised = (nodeId: NodeId): boolean => (reports.get(nodeId)?.promised ?? 0) >= level;
    if (!(await confirm(deadlineAt)) || !state.loaded) return;
    if (!memberNodes(map).every(({ nodeId }) => hasPromised(nodeId))) return;
    await this.#write({ level, phase: 'active' }, revision, deadlineAt);
  }

  async #write(record: LevelRecord, revision: number, deadlineAt: number): Promise<void> {
    const { writer, logger } = this.#ports;
    const written = await writer.write([{ type: 'put', record: { type: 'level', record }, revision }], deadlineAt);
    if (written === 'written')
      logger.info({ featureLevel: record.level, phase: record.phase }, 'feature level recorded');
  }
}
