/** The identity and configuration of n1, one of three initial members. */
import { encodeBootstrapList } from '../../../../src/cluster/map/bootstrap-list.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { newIdentity, SimIdentity } from '../../../tools/simulator/world/disk-identity.ts';
import { bootstrap } from '../../../cluster/bootstrap/initial-members.ts';

export const n1 = 'n1' as NodeId;
export const founders = bootstrap(3);
export const config = { nodeId: 'n1', bootstrap: founders, join: undefined };

export function identityOf(replicationFactor = 3): SimIdentity {
  const founding = encodeBootstrapList({ ...founders, replicationFactor });
  return new SimIdentity({
    self: { nodeId: n1, clusterName: 'demo', nonce: 'mine' },
    stored: { ...newIdentity, formation: { phase: 'formed', clusterId: 'c'.repeat(32), founding } },
    save: () => undefined,
  });
}
