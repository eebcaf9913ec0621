/** When the size of a store or the load of a leader is a reason to split for more nodes. */
import { expect, test } from 'vitest';
import { measureDemand, reasonToSplit } from '../../../src/cluster/controller/splits/auto-demand.ts';
import type { PartitionDescriptor } from '../../../src/cluster/map/descriptors.ts';

interface Store {
  /** A node's utilization in each minute, latest first. n1 and n2 hold partition 1. Other nodes do not respond. */
  readonly n1?: readonly number[];
  readonly n2?: readonly number[];
  /** The partition that gets requests. */
  readonly requested?: number;
  readonly mebibytes?: number;
  readonly isUnsettled?: boolean;
  readonly tags?: 'small' | 'large' | 'unknown';
}

async function reasonFor({ n1, n2, requested = 1, mebibytes = 1, isUnsettled = false, tags = 'small' }: Store) {
  const historyOf = (minutes: readonly number[] | undefined) =>
    minutes && {
      samples: minutes.map((eventLoopUtilization, at) => ({
        startAgeMs: (at + 1) * 60_000,
        endAgeMs: at * 60_000,
        figures: { operationsPerSecond: 1, errorsPerSecond: 0, memoryBytes: 1, eventLoopUtilization },
        lostPeers: [],
      })),
      partitions: [{ id: requested, readsPerSecond: 1, writesPerSecond: 0 }],
    };
  const partition = { id: 1, replicas: [{ nodeId: 'n1' }, { nodeId: 'n2' }] } as unknown as PartitionDescriptor;
  const ports = {
    map: { partitions: [partition] },
    largeTags: { isDivisible: () => (tags === 'unknown' ? undefined : tags === 'small') },
    historyOf: (nodeId: string) => Promise.resolve(historyOf(nodeId === 'n1' ? n1 : n2)),
  };
  const sizes = { bytesOf: () => mebibytes * 2 ** 20, isUnsettled: () => isUnsettled };
  return reasonToSplit(await measureDemand(ports, sizes, 16), 16);
}

test.each<[string, Store]>([
  ['a leader that does not respond', {}],
  ['a burst', { n1: [1, 1, 1, 0.2, 0.2] }],
  ['a load that has passed', { n1: [0, 0, 1, 1, 1, 1, 1] }],
  ['a steady load below the limit', { n1: [0.79, 0.79, 0.79, 0.79, 0.79] }],
  ['a leader that has just started', { n1: [1, 1] }],
  ['a leader whose partition gets no requests', { n1: [1, 1, 1, 1, 1], requested: 0 }],
  ['less than 64 MiB per partition', { mebibytes: 1023 }],
  ['one large tag', { mebibytes: 1024, tags: 'large' }],
  ['an unfinished restore', { mebibytes: 1024, isUnsettled: true }],
])('%s is no reason', async (_, store) => {
  expect(await reasonFor(store)).toBeUndefined();
});

test.each<[Store, string, boolean]>([
  [{ n1: [1, 0.5, 1, 1, 0.75] }, 'a leader was 85% busy over the last 5 minutes', true],
  // The leadership has moved.
  [{ n1: [1, 1, 0.25, 0.25, 0.25], n2: [0.25, 0.25, 1, 1, 1] }, 'a leader was 100% busy over the last 5 minutes', true],
  [{ mebibytes: 1024 }, 'the store holds 1024 MiB', true],
  [{ mebibytes: 1024, tags: 'unknown' }, 'the store holds 1024 MiB', false],
])('%j is a reason', async (store, text, isCertain) => {
  expect(await reasonFor(store)).toEqual({ text, isCertain });
});
