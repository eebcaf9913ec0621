/** Stories for the seeded bugs in the listing of leases, and in their revocation by owner. */
import { anonymous } from '../../src/server/service/access.ts';
import type { LeaseId } from '../../src/server/service/leases/leases.ts';
import { context, start } from '../server/node/lease-world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'lease-page-skips',
    title: 'three leases are listed in pages of one',
    async run() {
      const [, client] = await start();
      for (let count = 0; count < 3; count += 1) await client.grant();
      let listed = 0;
      let after: LeaseId | undefined;
      do {
        const page = await client.done(client.kv.leases.list({ limit: 1, after }, context));
        if (page.type !== 'page') return page.code;
        listed += page.leases.length;
        after = page.last;
      } while (after !== undefined);
      return listed;
    },
    without: 3,
    planted: 2,
  },
  {
    bug: 'revoke-all-skips-partition',
    title: 'the leases of an owner are revoked while their partition has no leader',
    async run() {
      const [nodes, client] = await start();
      const owner = '1'.repeat(16);
      await client.done(
        client.kv.leases.grant({ ttlMs: 60_000 }, { ...context, principal: { ...anonymous, id: owner } }),
      );
      for (const name of ['n2', 'n3']) nodes.node(name).kill();
      const revoking = client.kv.leases.revokeAll({ owner, after: undefined }, { ...context, timeoutMs: 100 });
      return (await client.done(revoking)).type;
    },
    without: 'refused',
    planted: 'revoked',
  },
];
