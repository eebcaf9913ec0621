/**
 * Tells removed nodes of their removal. A node that was down at the time normally learns it when it dials a member, but
 * it may know none of the current ones. The controller then dials the last addresses of the removed nodes, in turn.
 *
 * Safety: a removed node receives only a hello and the notice with which a member would refuse it.
 */
import { hostAndPort } from '../../../base/addresses.ts';
import type { DialListEntry } from '../../../cluster/addresses/dial-list.ts';
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import { memberNodes } from '../../../cluster/map/partition-map.ts';
import { mayReturn } from '../../../cluster/map/records.ts';
import type { NodeId } from '../../../core/ports/ids.ts';

export interface RemovalNoticesPorts {
  readonly map: LiveMap;
  readonly isUp: (nodeId: NodeId) => boolean;
  /** See `TcpTransport.dismiss`. */
  readonly dismiss: (target: DialListEntry) => void;
}

/** With the default `placement.mapPollMs`, a round starts every 30 s. */
const pollsPerRound = 6;
const nodesPerRoundMax = 8;

export class RemovalNotices {
  readonly #ports: RemovalNoticesPorts;
  #polls = 0;
  #waiting: DialListEntry[] = [];

  constructor(ports: RemovalNoticesPorts) {
    this.#ports = ports;
  }

  /** Call at every poll of the map while this node is the controller. */
  poll(): void {
    if (++this.#polls % pollsPerRound !== 0 || this.#hasWellKnownMember()) return;
    if (this.#waiting.length === 0) this.#waiting = this.#removedNodes();
    for (const target of this.#waiting.splice(0, nodesPerRoundMax)) this.#ports.dismiss(target);
  }

  /** Every node knows the bootstrap list, so it finds an initial member that has never moved. */
  #hasWellKnownMember(): boolean {
    const { map, isUp } = this.#ports;
    return memberNodes(map).some(({ nodeId, peer }) => map.initial.node(nodeId)?.peer === peer && isUp(nodeId));
  }

  /** Omits a node whose address a member has taken over, and a readmitted one, which may be joining right now. */
  #removedNodes(): DialListEntry[] {
    const { map } = this.#ports;
    const taken = new Set(memberNodes(map).map(({ peer }) => peer));
    return map
      .changesSince(0)
      .nodes.filter(({ record }) => record.standing === 'removed' && !mayReturn(record) && !taken.has(record.peer))
      .map(({ record }) => ({ nodeId: record.nodeId, ...hostAndPort(record.peer) }));
  }
}
