/** Changes the replication factor through the admin interface, also while an earlier change is in progress. */
import { replicationFactors } from '../../../base/replication.ts';
import type { Swarm } from '../../swarm.ts';
import type { Fault } from '../fault.ts';

const changeTimeoutMs = 5000;

export const factorChanges: Fault = {
  background: true,
  create({ world, swarm, nodes, random, repeat }) {
    let accepted = 0;
    const factors = replicationFactors.filter((factor) => factor >= lowestFactor(swarm) && factor <= nodes.length);
    const attempt = (): void => {
      const [asked] = random.shuffle(nodes.filter((node) => node.admin() !== undefined));
      const admin = asked?.admin();
      if (asked === undefined || admin === undefined) return;
      const change = { type: 'set_replicas', factor: random.pick(factors) } as const;
      asked.run(() => {
        const options = { dryRun: false, deadlineAt: admin.nowMs() + changeTimeoutMs };
        asked.counted(admin.changeCluster(change, options)).then(
          ({ type }) => {
            world.trace.text(`replicas ${change.factor} ${type}`);
            world.trace.note(() => `replication factor ${change.factor}: ${type}`);
            if (type === 'accepted') accepted += 1;
          },
          (error: unknown) => world.violated(error),
        );
      });
    };
    return { start: () => repeat(swarm.factorChangeEveryMs, attempt), counters: () => ({ memberChanges: accepted }) };
  },
};

/** The lowest factor that a run may reach. A single copy would not survive a wiped disk. */
export function lowestFactor({ replicationFactor, factorChangeEveryMs, emptyEveryMs }: Swarm): number {
  if (factorChangeEveryMs === 0) return replicationFactor;
  return emptyEveryMs === 0 ? 1 : 3;
}
