/** A lease may live in a child that this node does not know yet. Its holder would give it up on `lease_not_found`. */
import { expect, test } from 'vitest';
import { splitKey, type SplitPhase } from '../../../../src/cluster/map/split-records.ts';
import type { KvOutcome } from '../../../../src/cluster/routing/requests.ts';
import type { ValueRecord } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { allowAll } from '../../../../src/server/service/access.ts';
import { closeStubs } from '../../../../src/server/service/leases/cleanup.ts';
import { Leases, unknownLease } from '../../../../src/server/service/leases/leases.ts';
import { LeasePartitions } from '../../../../src/server/service/leases/partitions.ts';
import { clientContext } from '../../../tools/simulator/workload/context.ts';
import { put } from '../../../core/kv/partition.ts';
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
  ['has only begun the split', 'no_leader', recorded('copy')],
  ['does not respond', 'no_leader', noLeader],
  ['has abandoned the split', 'lease_not_found', recorded('abandoned')],
  ['knows no such split', 'lease_not_found', recorded()],
])('if the metadata group %s, every call gets %s', async (_, code, response) => {
  const ports = scriptedPorts(() => response);
  const leases = new Leases(ports, allowAll);
  const id = { home: child, revision: 7 };
  const context = clientContext(5000);
  expect(await leases.keepAlive([id, { ...id, revision: 8 }], context)).toMatchObject([{ code }, { code }]);
  expect(await leases.get(id, context)).toMatchObject({ code });
  expect(await leases.revoke(id, context)).toMatchObject({ code });
});

test.each([
  ['waits for a child that the metadata group knows', recorded('prune'), 'no_leader'],
  ['names no lease that a later child could grant', recorded(), unknownLease],
])('a put %s', async (_, response, expected) => {
  const ports = scriptedPorts(() => response);
  const leased = put('k', 'v', { lease: { home: child, revision: 7 } });
  const prepared = await new Leases(ports, allowAll).prepare([leased], clientContext(5000));
  expect(prepared.type === 'prepared' ? prepared.checked(leased).lease : prepared.code).toEqual(expected);
});

test('a stub in an unknown child does not count as closed while the metadata group does not respond', async () => {
  const ports = scriptedPorts(() => noLeader);
  const failure = await closeStubs(new LeasePartitions(ports, Infinity), child, [{ id: { home: 1, revision: 7 } }]);
  expect(failure).toMatchObject({ code: 'no_leader' });
});
