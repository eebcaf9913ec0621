/** A transaction without locks is serialized at its last collection, so its ranges must hold until then. */
import { expect, test } from 'vitest';
import type { Collected, ObservedVersions } from '../../../../src/cluster/replica/outcomes.ts';
import { readWithoutLocks } from '../../../../src/server/service/transactions/read-only.ts';
import { Transactions } from '../../../../src/server/service/transactions/transactions.ts';
import { clientContext } from '../../../tools/simulator/workload/context.ts';
import { get } from '../../../core/kv/partition.ts';
import { done, noLeader, p1, p2, scriptedPorts } from '../scripted-ports.ts';

const transaction = { type: 'transaction', compare: [], then: [get('count')], otherwise: [] } as const;
const trial = { type: 'transaction', succeeded: true, results: [] } as const;
const prepared = done({ type: 'prepared', revision: 0, holds: true, then: trial, otherwise: trial });

test.each([
  ['one partition', [p1]],
  ['two partitions', [p1, p2]],
])('in %s, a write to a key and a range during the first collection fails the comparison', async (_, partitions) => {
  let collects = 0;
  const collect = () => {
    collects += 1;
    return { ...prepared, collected: { isUnchanged: collects > partitions.length } as Collected };
  };
  const outcome = await readWithoutLocks(scriptedPorts(collect, { observe: () => ({}) as ObservedVersions }), {
    shares: partitions.map((partition) => ({ partition, transaction, positions: { then: [0], otherwise: [] } })),
    validate: () => Promise.resolve({ type: 'compared', holds: collects === 0 }),
    options: { route: 'forward', hops: 0, deadlineAt: Infinity },
    failOnStall: undefined,
  });
  expect(outcome).toMatchObject({ result: { type: 'transaction', succeeded: false } });
});

test.each([
  ['one partition', p1],
  ['two partitions', p2],
])('in %s, a read with an idempotency key goes through the log', async (_, partition) => {
  const types = new Set<string>();
  const ports = scriptedPorts(({ type }) => {
    types.add(type);
    return noLeader;
  });
  const layout = { ...ports.backend.layout(), ownerOf: (key: Uint8Array) => (key.length === 1 ? p1 : partition) };
  const reads = { ...transaction, then: [get('a'), get('other')] };
  await new Transactions(ports).run(reads, clientContext(5000, 'once'), [], layout);
  expect([...types]).toEqual(['write']);
});
