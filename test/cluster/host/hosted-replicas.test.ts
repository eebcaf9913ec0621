/** Which writes a node refuses: before the body is read only if that is certain, and always after their term. */
import { expect, test } from 'vitest';
import { connectBackend } from '../../../src/server/node/wiring/backend.ts';
import { HostedReplicas, type HostedReplicasOptions } from '../../../src/cluster/host/hosted-replicas.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { Replica } from '../../../src/cluster/replica/replica.ts';
import { nodeAccount } from '../../../src/cluster/scheduler/account.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { fixedOutcomes } from '../replica/fixed-outcomes.ts';
import { World } from '../replica/world.ts';
import { put } from '../../core/kv/partition.ts';

const nodeId = 'n1' as NodeId;
const [led, followed, elsewhere] = [1, 2, 3] as PartitionId[] as [PartitionId, PartitionId, PartitionId];

function node() {
  const admission = { isFull: true };
  const writes = { refusal: (): string | undefined => '40 writes wait' };
  const hosted = new HostedReplicas({
    nodeId,
    writes,
    leaving: new Set(),
    willHost: () => false,
    isHalted: () => false,
    onFailure: (error) => {
      throw error;
    },
  });
  for (const [partition, leads] of [
    [led, true],
    [followed, false],
  ] as const) {
    hosted.add({ partition, leads, outcomes: fixedOutcomes } as unknown as Replica);
  }
  let asked = led;
  const subsystems = {
    parts: { admission },
    host: { replicas: hosted },
    map: { partitionOf: () => ({ id: asked }) },
    watches: { stop: () => undefined },
  };
  const backend = connectBackend(subsystems as never, undefined as never);
  const refusal = (partition: PartitionId) => {
    asked = partition;
    return backend.refusal(Buffer.from('key'), nodeAccount);
  };
  return { admission, writes, backend, refusal };
}

test('a full node refuses writes to the partitions that it leads, with a retry delay', () => {
  const { refusal } = node();
  const overloaded = { type: 'overloaded', partition: led, detail: '40 writes wait', retryAfterMs: 120 };
  expect(refusal(led)).toEqual(overloaded);
});

test('a follower redirects instead of reporting its load', () => {
  const { refusal } = node();
  expect([refusal(followed), refusal(elsewhere)]).toEqual([undefined, undefined]);
});

test('a node that is not full refuses nothing', () => {
  const { admission, refusal } = node();
  admission.isFull = false;
  expect(refusal(led)).toBeUndefined();
});

test('a full node does not refuse a write that its scheduler lets wait', () => {
  const { writes, refusal } = node();
  writes.refusal = () => undefined;
  expect(refusal(led)).toBeUndefined();
});

test('a node that is shutting down says that, full or not', () => {
  const { admission, backend, refusal } = node();
  backend.shutDown();
  expect(refusal(led)).toEqual({ type: 'shutting_down' });
  admission.isFull = false;
  expect(refusal(led)).toEqual({ type: 'shutting_down' });
});

test('a read with a stamp runs outside the drive loop, so it reports corruption itself, and stops at a halt', () => {
  const [failures, outcomes] = [[] as unknown[], [] as string[]];
  let isHalted = false;
  const options = { nodeId, isHalted: () => isHalted, onFailure: (error: unknown) => failures.push(error) };
  const hosted = new HostedReplicas(options as unknown as HostedReplicasOptions);
  const corruption = new Error('a bad checksum');
  const readWithStamp = (): never => {
    throw corruption;
  };
  hosted.add({ partition: led, removed: false, outcomes: fixedOutcomes, readWithStamp } as unknown as Replica);
  const [request, stamp] = [{ type: 'read', key: Buffer.from('k') } as const, { nodeId, termStamp: 1 }];
  for (isHalted of [false, true])
    hosted.read(led, request, { deadlineAt: 0, stamp }, ({ type }) => outcomes.push(type));
  expect({ failures, outcomes }).toEqual({ failures: [corruption], outcomes: ['not_leader', 'not_leader'] });
});

test('a write that names an earlier term is not appended, although the same node leads', async () => {
  const world = await World.start();
  (await world.elect('n1')).leadership.transfer('n2' as NodeId);
  const { term } = world.node('n1');
  (await world.elect('n2')).leadership.transfer(nodeId);
  const leader = await world.elect('n1');
  const hosted = new HostedReplicas({ nodeId } as HostedReplicasOptions);
  hosted.add(leader);
  const outcomes = [term, leader.term].map((named) =>
    hosted.execute(led, { type: 'write', partition: led, body: encodeCommand(put('k', 'v')), term: named }, Infinity),
  );
  await world.settle();
  expect(await Promise.all(outcomes)).toMatchObject([{ type: 'not_leader' }, { type: 'done' }]);
});
