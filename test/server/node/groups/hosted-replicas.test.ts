/** What a write is refused for before its body is read: only where it would be refused here for certain. */
import { expect, test } from 'vitest';
import type { LiveMap } from '../../../../src/cluster/map/live-map.ts';
import { NodeKvBackend, type NodeKvBackendOptions } from '../../../../src/server/node/kv-backend.ts';
import { HostedReplicas } from '../../../../src/server/node/groups/hosted-replicas.ts';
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

test('a full node refuses what it leads, and says for how long', () => {
  const { refusal } = node();
  const overloaded = { type: 'overloaded', partition: led, detail: '40 writes wait', retryAfterMs: 120 };
  expect(refusal(led)).toEqual(overloaded);
});

test('who is led elsewhere is to hear that, and of no queue here', () => {
  const { refusal } = node();
  expect([refusal(followed), refusal(elsewhere)]).toEqual([undefined, undefined]);
});

test('a node that is not full refuses nothing', () => {
  const { admission, refusal } = node();
  admission.isFull = false;
  expect(refusal(led)).toBeUndefined();
});

test('nor does one whose disk stands still for a moment: the write will wait for it', () => {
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
