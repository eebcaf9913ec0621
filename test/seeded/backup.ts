/** Stories for the seeded bugs in backups. Each returns the keys in the file. x was acknowledged before y began. */
import { clientContext } from '../tools/simulator/workload/context.ts';
import { put } from '../core/kv/partition.ts';
import {
  cutAt,
  incrementSince,
  started,
  write,
  writeBetweenHolds,
  writePastDeposedLeader,
} from '../server/node/backup-world.ts';
import { Nodes } from '../server/node/world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'cut-one-round',
    title: 'a backup has a write but not the one before it',
    run: writeBetweenHolds,
    without: 'xy',
    planted: 'y',
  },
  {
    bug: 'cut-unconfirmed',
    title: "a backup lacks the write of a deposed leader's successor",
    run: writePastDeposedLeader,
    without: 'xy',
    planted: 'y',
  },
  {
    bug: 'increment-keeps-leased',
    title: 'keys of the base are written again with a lease',
    async run() {
      const nodes = await Nodes.start();
      for (const key of 'xy') await write(nodes, 'n1', put(key, 'old'));
      const base = await cutAt(nodes, 'n1');
      const granting = nodes.node('n1').kv()!.leases.grant({ ttlMs: 60_000, near: undefined }, clientContext(5000));
      const { outcome: lease } = await nodes.done(started(nodes, 'n1', granting));
      if (lease.type !== 'lease') throw new Error(lease.detail);
      // One is durable at the cut, and one is still staged.
      await write(nodes, 'n1', put('x', 'new', { lease: lease.id }));
      await nodes.run(1000);
      await write(nodes, 'n1', put('y', 'new', { lease: lease.id }));
      return incrementSince(nodes, base);
    },
    without: 'x deleted y deleted',
    planted: 'restores x as {"value":"new","contentType":"text/plain","ttlMs":0}, but it is absent',
  },
];
