/** A write is refused before its body is read only if this node would certainly refuse it. */
import { expect, test } from 'vitest';
import type { LiveMap } from '../../../../src/cluster/map/live-map.ts';
import { NodeKvBackend, type NodeKvBackendOptions } from '../../../../src/server/node/kv-backend.ts';
import { HostedReplicas, type HostedReplicasOptions } from '../../../../src/server/node/groups/hosted-replicas.ts';
import type { WriteAdmission } from '../../../../src/server/node/admission/write-admission.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Replica } from '../../../../src/cluster/replica/replica.ts';

const nodeId = 'n1' as NodeId;
const [led, followed, elsewhere] = [1, 2, 3] as PartitionId[] as [PartitionId, PartitionId, PartitionId];

function node() {
  const admission = { isFull: true, waitMs: 119.2, reason: () => '40 writes wait' };
  const stalled = { size: 0, isOpen: false, add: () => undefined };
  const hosted = new HostedReplicas({
    nodeId,
    admission: admission as unknown as WriteAdmission,
    stalled,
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
    hosted.add({ partition, leads } as unknown as Replica);
  }
  let asked = led;
  const backend = new NodeKvBackend({
    admission,
    refusal: (partition: PartitionId) => hosted.refusal(partition),
    map: { partitionOf: () => ({ id: asked }) } as unknown as LiveMap,
    watches: { stop: () => undefined },
  } as unknown as NodeKvBackendOptions);
  const refusal = (partition: PartitionId) => {
    asked = partition;
    return backend.refusal(Buffer.from('key'));
  };
  return { admission, stalled, backend, refusal };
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

test('a node whose disk stalls briefly refuses nothing, because the write will wait', () => {
  const { stalled, refusal } = node();
  stalled.isOpen = true;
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
  hosted.add({ partition: led, removed: false, leader: () => undefined, readWithStamp } as unknown as Replica);
  const [request, stamp] = [{ type: 'read', key: Buffer.from('k') } as const, { nodeId, termStamp: 1 }];
  for (isHalted of [false, true])
    hosted.read(led, request, { deadlineAt: 0, stamp }, ({ type }) => outcomes.push(type));
  expect({ failures, outcomes }).toEqual({ failures: [corruption], outcomes: ['not_leader', 'not_leader'] });
});
