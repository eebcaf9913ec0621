/** The state that `composeNode` passes to the first steps of the wiring. */
import type { EventLog } from '../../../cluster/admin/event-log.ts';
import type { NodeLevels } from '../../../cluster/features/node-levels.ts';
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import type { ReplicaOptions } from '../../../cluster/replica/options.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { OtherClusters } from '../lifecycle/other-clusters.ts';
import type { NodeParts, NodeTransport } from '../parts.ts';

/** The state that exists before the transport starts. */
export interface NodeBase {
  readonly parts: NodeParts;
  readonly nodeId: NodeId;
  /** The bootstrap member list, as stored. */
  readonly founding: string;
  readonly map: LiveMap;
  readonly levels: NodeLevels;
  readonly events: EventLog;
  readonly otherClusters: OtherClusters;
  readonly replicaLimits: ReplicaOptions['limits'];
}

export type ConnectedBase = NodeBase & { readonly transport: NodeTransport };
