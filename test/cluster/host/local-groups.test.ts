import { expect, test } from 'vitest';
import type { HostedReplicas } from '../../../src/cluster/host/hosted-replicas.ts';
import { LedGroups } from '../../../src/cluster/host/local-groups.ts';
import { World } from '../replica/world.ts';

test('a change of members applies only to the configuration that was read', async () => {
  const world = await World.start(['n1']);
  const leader = await world.elect('n1');
  const hosted = { replica: () => leader } as unknown as HostedReplicas;
  const groups = new LedGroups(hosted, { failureOf: () => undefined, progressOf: () => undefined });
  const { index } = groups.groupView(leader.partition)!;
  const add = (host: string) => groups.changeMembers(leader.partition, index, { type: 'addLearner', host });
  expect(add('n2')?.type).toBe('appended');
  await world.settle();
  expect(add('n3')).toMatchObject({ type: 'refused', reason: expect.stringContaining('has changed') as string });
});
