/** Stories for the seeded bugs in restarting and upgrading nodes. */
import { supportedLevel } from '../../src/core/feature-levels.ts';
import { metadataPartition } from '../../src/cluster/map/records.ts';
import type { Admin } from '../../src/server/service/admin.ts';
import type { SimNode } from '../tools/simulator/world/sim-node.ts';
import { Nodes } from '../server/node/world.ts';
import type { Story } from './story.ts';

const nextLevel = supportedLevel + 1;

export const stories: readonly Story[] = [
  {
    bug: 'stop-checked-unmarked',
    title: 'two of three nodes ask at once whether they may stop',
    run: async () => {
      const nodes = await Nodes.start({ distanceMs: () => 20 });
      await nodes.run(1000);
      nodes.world.scheduler.maySettlePromises();
      const requests = nodes.all.slice(0, 2).map((node) => (node.admin() as Admin).prepareStop(node.nodeId));
      const { outcome } = await nodes.done(Promise.all(requests));
      return outcome.every(({ type }) => type === 'done') ? 'both may stop' : 'a quorum stays';
    },
    without: 'a quorum stays',
    planted: 'both may stop',
  },
  {
    bug: 'level-without-absent-member',
    title: 'a member is stopped for a rollback just as the upgrade is finalized',
    run: async () => {
      const nodes = await Nodes.start({ supportedLevels: { n2: nextLevel, n3: nextLevel } });
      nodes.node('n1').supportedLevel = nextLevel;
      await nodes.restart('n1');
      await nodes.run(2000);
      const leader = nodes.all.find((node) => node.replica(metadataPartition)?.leads === true) as SimNode;
      const absent = nodes.all.find((node) => node !== leader) as SimNode;
      const admin = leader.admin() as Admin;
      nodes.world.scheduler.maySettlePromises();
      const finalized = admin.finalizeUpgrade(admin.nowMs() + 3000);
      await nodes.untilEvent(() => nodes.asked.includes(`${leader.nodeId}>${absent.nodeId} level.raise`), 1000);
      absent.kill();
      await nodes.done(finalized);
      return { active: leader.activeLevel(), promised: absent.disk.promisedLevel() };
    },
    without: { active: supportedLevel, promised: supportedLevel },
    planted: { active: nextLevel, promised: supportedLevel },
  },
];
