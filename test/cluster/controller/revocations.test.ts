/** The guard that keeps a revocation from cutting off a node that its groups need. */
import { expect, test } from 'vitest';
import type { ReplicaStatus } from '../../../src/cluster/admin/status-types.ts';
import { allGroups, buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import { Revocations, type RevocationsPorts } from '../../../src/cluster/controller/members/revocations.ts';
import { defaults } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { inactiveStatus } from '../../../src/cluster/host/inactive-status.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as [NodeId, NodeId, NodeId];

/** n1 leads every group, and each node's serial number is its name. */
function revoke(serial: string, findings: Partial<ReplicaStatus>) {
  const map = buildPartitionMap({ ...bootstrap(3), partitions: 1 });
  const reportOf = (nodeId: NodeId): ReplicaStatus[] =>
    allGroups(map).map(({ id }) => ({
      ...inactiveStatus('stopped', id, nodeId),
      state: 'ok',
      leader: n1,
      ...(nodeId === n1 && { role: 'leader', ...findings }),
    }));
  const revocations = new Revocations({
    nodeId: n1,
    map: Object.assign(Object.create(map) as object, { revoked: [] }),
    state: { moves: new Map() },
    transport: { request: (to: NodeId) => Promise.resolve(to) },
    reports: () => Promise.resolve(new Map([n1, n2, n3].map((nodeId) => [nodeId, reportOf(nodeId)]))),
    limits: defaults.limits,
    ownSerial: () => n1,
  } as unknown as RevocationsPorts);
  return revocations.revoke({ type: 'revoke_certificate', serial, force: false }, { dryRun: true, deadlineAt: 0 });
}

test('while a follower lags, only its own certificate may be revoked', async () => {
  expect(await revoke(n2, {})).toMatchObject({ type: 'accepted' });
  expect(await revoke(n3, { lagging: [n3] })).toMatchObject({ type: 'accepted' });
  expect(await revoke(n2, { lagging: [n3] })).toMatchObject({
    type: 'refused',
    detail: expect.stringContaining('without n2, partitions 0, 1 have no majority') as string,
  });
});
