/** Stories for the seeded bugs in locks. */
import { start } from '../server/node/lock-world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'joined-contenders',
    title: 'two contenders reach the leader in the same turn, and hold the lock one after the other',
    async run() {
      const { ask, lease, release } = await start();
      const [one, other] = [await lease(), await lease()];
      const [first, second] = [ask(one), ask(other)];
      await first.done();
      await release(one);
      return (await second.done()) === first.outcome ? 'the same token' : 'different tokens';
    },
    without: 'different tokens',
    planted: 'the same token',
  },
  {
    bug: 'grant-unchecked',
    title: 'the lease of a waiter expires while another contender holds the lock',
    async run() {
      const { ask, lease, hold } = await start();
      await hold();
      const outcome = await ask(await lease(1000)).done();
      return typeof outcome === 'number' ? 'granted' : outcome;
    },
    without: 'lease_not_found',
    planted: 'granted',
  },
  {
    bug: 'free-lock-unchecked',
    title: 'a lock seems free to its leader while the key of another contender is being committed',
    async run() {
      const { nodes, ask, lease } = await start();
      const [one, other] = [await lease(), await lease()];
      const { lastIndex } = nodes.replica('n1').status();
      const first = ask(one, {}, 'n2');
      await nodes.untilEvent(() => nodes.replica('n1').status().lastIndex > lastIndex, 1000);
      const second = ask(other, { waitMs: 0 });
      return [await first.done(), await second.done()].map((token) => (typeof token === 'number' ? 'granted' : token));
    },
    without: ['granted', 'lock_held'],
    planted: ['granted', 'granted'],
  },
];
