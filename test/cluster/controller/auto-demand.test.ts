/** When the size of a store or the load of a leader is a reason to split for more nodes. */
import { expect, test } from 'vitest';
import { measureDemand, reasonToSplit } from '../../../src/cluster/controller/splits/auto-demand.ts';
import type { PartitionDescriptor } from '../../../src/cluster/map/descriptors.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';

interface Store {
  /** The leader's utilization in each minute, latest first. Without it, the leader does not respond. */
  readonly minutes?: readonly number[];
  /** The partition that gets requests on that node, which leads partition 1. */
  readonly requested?: number;
  readonly mebibytes?: number;
  readonly isUnsettled?: boolean;
  readonly tags?: 'small' | 'large' | 'unknown';
}

async function reasonFor({ minutes, requested = 1, mebibytes = 1, isUnsettled = false, tags = 'small' }: Store) {
  const history = minutes && {
    samples: minutes.map((eventLoopUtilization, at) => ({
      startAgeMs: (at + 1) * 60_000,
      endAgeMs: at * 60_000,
      figures: { operationsPerSecond: 1, errorsPerSecond: 0, memoryBytes: 1, eventLoopUtilization },
      lostPeers: [],
    })),
    partitions: [{ id: requested, readsPerSecond: 1, writesPerSecond: 0 }],
  };
  const ports = {
    map: { partitions: [{ id: 1 } as PartitionDescriptor] },
    largeTags: { isDivisible: () => (tags === 'unknown' ? undefined : tags === 'small') },
    historyOf: () => Promise.resolve(history),
  };
  const sizes = { bytesOf: () => mebibytes * 2 ** 20, leaderOf: () => 'n1' as NodeId, isUnsettled: () => isUnsettled };
  return reasonToSplit(await measureDemand(ports, sizes, 16), 16);
}

test.each<[string, Store]>([
  ['a leader that does not respond', {}],
  ['a burst', { minutes: [1, 1, 1, 0.2, 0.2] }],
  ['a load that has passed', { minutes: [0, 0, 1, 1, 1, 1, 1] }],
  ['a steady load below the limit', { minutes: [0.79, 0.79, 0.79, 0.79, 0.79] }],
  ['a leader that has just started', { minutes: [1, 1] }],
  ['a leader whose partition gets no requests', { minutes: [1, 1, 1, 1, 1], requested: 0 }],
  ['less than 64 MiB per partition', { mebibytes: 1023 }],
  ['one large tag', { mebibytes: 1024, tags: 'large' }],
  ['an unfinished restore', { mebibytes: 1024, minutes: [1, 1, 1, 1, 1], isUnsettled: true }],
])('%s is no reason', async (_, store) => {
  expect(await reasonFor(store)).toBeUndefined();
});

test.each<[Store, string, boolean]>([
  [{ minutes: [1, 0.5, 1, 1, 0.75] }, 'a leader was 85% busy over the last 5 minutes', true],
  [{ mebibytes: 1024 }, 'the store holds 1024 MiB', true],
  [{ mebibytes: 1024, tags: 'unknown' }, 'the store holds 1024 MiB', false],
])('%j is a reason', async (store, text, isCertain) => {
  expect(await reasonFor(store)).toEqual({ text, isCertain });
});
