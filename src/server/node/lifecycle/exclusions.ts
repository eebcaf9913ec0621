/**
 * Keeps removed nodes and revoked certificates out, and lets a removed node find out that it is one.
 *
 * Each member decides by its own map, which it stores without delay when either list changes. A member whose map is
 * stale may refuse a node that has rejoined. That lasts only until it has fetched the map from another member,
 * and the node ignores the notice because its own record is newer.
 */
import { findRemovalNotice, removalNotice } from '../../../network/transport/removal-notice.ts';
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import { mayReturn } from '../../../cluster/map/records.ts';
import type { IdentityStore } from '../../../core/ports/identity.ts';
import type { Exclusions } from '../../../core/ports/transport.ts';

export function exclusionsOf(map: LiveMap, identity: Pick<IdentityStore, 'identity'>): Exclusions {
  return {
    ofNode({ nodeId, clusterId }) {
      const known = map.nodeRecord(nodeId);
      if (known?.record.standing !== 'removed') return undefined;
      // A node that may return needs connections without a cluster id, to check its directory and to join.
      if (clusterId === undefined && mayReturn(known.record)) return undefined;
      return removalNotice({ nodeId, clusterId: clusterIdOf(identity), revision: known.revision });
    },
    ofCertificate: (serial) =>
      map.revoked.some((certificate) => certificate.serial === serial)
        ? `the certificate with serial number ${serial} was revoked: install a new one on its node`
        : undefined,
  };
}

/** Calls `listener` after each change of the map that may exclude a peer that is connected. */
export function onExclusionsChanged(map: LiveMap, listener: () => void): void {
  const summary = (): string => {
    const removed = map.nodes.filter(({ standing }) => standing === 'removed');
    return [map.revoked.length, ...removed.map(({ nodeId }) => map.nodeRecord(nodeId)?.revision)].join();
  };
  let last = summary();
  map.onChange(() => {
    const before = last;
    last = summary();
    if (last !== before) listener();
  });
}

export function isRemoved(map: LiveMap | undefined, identity: Pick<IdentityStore, 'identity'>): boolean {
  return map?.node(identity.identity().nodeId)?.standing === 'removed';
}

/** Marks this node as removed in its map if `refusal` is a member's notice to that effect. */
export function takeRemovalNotice(map: LiveMap, identity: Pick<IdentityStore, 'identity'>, refusal: string): void {
  const { nodeId } = identity.identity();
  const [notice, own] = [findRemovalNotice(refusal), map.recorded(nodeId)];
  if (own === undefined || notice?.nodeId !== nodeId || notice.clusterId !== clusterIdOf(identity)) return;
  const record = { ...own, standing: 'removed', stay: map.membershipOf(nodeId), nonce: '' } as const;
  map.merge({ nodes: [{ record, revision: notice.revision }], partitions: [] });
}

export function clusterIdOf(identity: Pick<IdentityStore, 'identity'>): string {
  const { formation } = identity.identity();
  return formation.phase === 'unformed' ? '' : formation.clusterId;
}
