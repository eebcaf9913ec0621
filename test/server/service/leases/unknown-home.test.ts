/** A lease may live in a child that this node does not know yet. Its holder would give it up on `lease_not_found`. */
import { expect, test } from 'vitest';
import { splitKey, type SplitPhase } from '../../../../src/cluster/map/split-records.ts';
import type { KvOutcome } from '../../../../src/cluster/routing/requests.ts';
import type { ValueRecord } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { allowAll } from '../../../../src/server/service/access.ts';
import { Leases } from '../../../../src/server/service/leases/leases.ts';
import { clientContext } from '../../../../src/testing/sim/workload/context.ts';
import { noLeader, origin, scriptedPorts } from '../scripted-ports.ts';

const child = 3 as PartitionId;

/** The response of a metadata group that has recorded splits in these phases. */
function recorded(...phases: SplitPhase[]): KvOutcome {
  const replicas = [{ nodeId: 'n1', replicaId: 1 }];
  const split = { child, parent: 1, from: 5, to: 9, incarnation: 1, replicas, preferredLeader: 'n1', sinceMs: 0 };
  const values = phases.map((phase) => {
    const record = { value: Buffer.from(JSON.stringify({ ...split, phase })) } as unknown as ValueRecord;
    return { key: splitKey(child), record };
  });
  return { type: 'values', origin, page: { values, moreAfter: undefined }, logTime: 0 };
}

test.each([
  ['has recorded the split', 'no_leader', recorded('prune')],
  ['does not respond', 'no_leader', noLeader],
  ['has abandoned the split', 'lease_not_found', recorded('abandoned')],
  ['knows no such split', 'lease_not_found', recorded()],
])('if the metadata group %s, every call gets %s', async (_, code, response) => {
  const ports = scriptedPorts(() => response, { maySplit: () => true });
  const leases = new Leases(ports, allowAll);
  const id = { home: child, revision: 7 };
  const context = clientContext(5000);
  expect(await leases.keepAlive([id], context)).toMatchObject([{ code }]);
  expect(await leases.get(id, context)).toMatchObject({ code });
  expect(await leases.revoke(id, context)).toMatchObject({ code });
});
