/** Stories for the seeded bugs in tokens and stale reads. */
import { AuthWorld } from '../cluster/auth/world.ts';
import { lagBehindRestartedVoters } from '../cluster/replica/stories.ts';
import { World } from '../cluster/replica/world.ts';
import type { Story } from './story.ts';

const policyMaxAgeMs = 600;

async function startWithToken(): Promise<{ readonly world: AuthWorld; readonly token: string }> {
  const world = await AuthWorld.start({ required: true, policyMaxAgeMs });
  await world.putRole('app', 'k');
  return { world, token: await world.createToken('app') };
}

export const stories: readonly Story[] = [
  {
    bug: 'policy-never-ages',
    title: 'an isolated node accepts a revoked token for longer than its policy may age',
    run: async () => {
      const { world, token } = await startWithToken();
      const [isolated = ''] = world.followers;
      world.isolate(isolated);
      await world.revoke(token);
      await world.pass(policyMaxAgeMs + 10);
      return world.decision(isolated, token);
    },
    without: 'auth_unavailable',
    planted: 'allowed',
  },
  {
    bug: 'watch-outlives-token',
    title: 'a watch delivers a key that was written after its token was revoked',
    run: async () => {
      const { world, token } = await startWithToken();
      const watch = await world.watch(world.leader, token);
      await world.revoke(token);
      await world.put(world.leader, world.admin, 'k');
      await world.pass(400);
      return watch.end ?? watch.keys;
    },
    without: 'unauthenticated',
    planted: ['k'],
  },
  {
    bug: 'staleness-across-terms',
    title: 'a follower that has missed a write for ten seconds reports less than two',
    run: async () => {
      const world = await World.start(undefined, { quiesceTicks: 0 });
      await world.elect('n1');
      await lagBehindRestartedVoters(world, ['n1', 'n2']);
      const { stalenessMs = 0 } = world.node('n3').staleRead(Buffer.from('a')) ?? {};
      return stalenessMs < 2000 ? 'young' : 'old';
    },
    without: 'old',
    planted: 'young',
  },
];
