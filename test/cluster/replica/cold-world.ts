/** Three replicas that prefetch. n1 leads, and `a` and `b` are stored with the value `old`. */
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { smallCacheConfig } from '../../tools/simulator/memory-storage.ts';
import { ColdDisk } from '../../storage/cold-disk.ts';
import { World, type Asked } from './world.ts';

/** Only n1 and n2 have slow disks. Without a header cache, every key that is not staged is cold. */
export async function coldWorld(): Promise<{ world: World; disk: ColdDisk; followerDisk: ColdDisk }> {
  const disks: Record<string, ColdDisk> = { n1: new ColdDisk(), n2: new ColdDisk() };
  const config = { ...smallCacheConfig, headerCacheBytes: 0 };
  const world = await World.start(undefined, {}, {}, (nodeId) => ({ config, prefetch: disks[nodeId] }));
  await world.elect('n1');
  for (const key of ['a', 'b']) world.put('n1', key, 'old');
  await world.ticks(20);
  for (const [nodeId, disk] of Object.entries(disks)) disk.slowDown(world.storage(nodeId), 1 as PartitionId);
  return { world, disk: disks['n1'] as ColdDisk, followerDisk: disks['n2'] as ColdDisk };
}

/** A value as text, or else the outcome's type. */
export function seen({ outcomes }: Asked): string[] {
  return outcomes.map((one) => (one.type === 'value' ? Buffer.from(one.record?.value ?? '-').toString() : one.type));
}

/** n2 takes over and overwrites `a`. A get then reaches n1, which was paused and still believes that it leads. */
export async function readAtDeposedLeader(): Promise<string[]> {
  const { world, disk, followerDisk } = await coldWorld();
  const deposed = world.node('n1');
  world.replicas.delete('n1' as NodeId);
  await world.elect('n2');
  const write = world.put('n2', 'a', 'new');
  await followerDisk.finish('a');
  await world.settle();
  if (seen(write)[0] !== 'done') throw new Error('the write was not acknowledged');
  world.replicas.set('n1' as NodeId, deposed);
  const read = world.get('n1', 'a');
  await disk.finish('a');
  await world.ticks(10);
  return seen(read);
}
