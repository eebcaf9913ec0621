import { expect, test } from 'vitest';
import type { PartitionDescriptor } from '../../../src/cluster/map/descriptors.ts';
import { askingOrder, type LeaderSources } from '../../../src/cluster/routing/best-leader.ts';

test('a replica behind a thin link is asked after the other connected ones, even if it is the preferred leader', () => {
  const transport = {
    connected: (peer: string) => peer !== 'down',
    isThin: (peer: string) => peer === 'thin',
    roundTripMs: () => 1,
  };
  const replicas = ['thin', 'down', 'well'].map((nodeId) => ({ nodeId }));
  const partition = { replicas, preferredLeader: 'thin' } as unknown as PartitionDescriptor;
  const sources = { transport, nodeId: 'self' } as unknown as LeaderSources;
  expect(askingOrder(sources, partition)).toEqual(['well', 'thin', 'down']);
});
