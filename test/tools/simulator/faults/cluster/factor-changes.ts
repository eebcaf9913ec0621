/**
 * Changes the replication factor through the admin interface, even while an earlier change is in progress. Some
 * shrinking groups lose a node that is to stay, and nodes are asked whether they would quarantine their directory.
 */
import { replicationFactors } from '../../../../../src/topology/replication.ts';
import { checkOnlyCopies } from '../../checkers/only-copy-check.ts';
import type { SwarmParameters } from '../../swarm-parameters.ts';
import type { Fault } from '../fault.ts';

const changeTimeoutMs = 5000;
const quarantineCheckEveryMs = 200;
const killShare = 0.2;

export const factorChanges: Fault = {
  background: true,
  create({ world, swarm, nodes, random, repeat, hold, drawDurationMs }) {
    let accepted = 0;
    const factors = replicationFactors.filter((factor) => factor >= lowestFactor(swarm) && factor <= nodes.length);
    const attempt = (): void => {
      const [contact] = random.shuffle(nodes.filter((node) => node.admin() !== undefined));
      const admin = contact?.admin();
      if (contact === undefined || admin === undefined || factors.length === 0) return;
      const change = { type: 'set_replicas', factor: random.pick(factors) } as const;
      contact.run(() => {
        const options = { dryRun: false, deadlineAt: admin.nowMs() + changeTimeoutMs };
        contact.counted(admin.changeCluster(change, options)).then(
          ({ type }) => {
            world.trace.text(`replicas ${change.factor} ${type}`);
            world.trace.note(() => `replication factor ${change.factor}: ${type}`);
            if (type === 'accepted') accepted += 1;
          },
          (error: unknown) => world.violated(error),
        );
      });
    };
    return {
      start() {
        if (swarm.factorChangeEveryMs === 0) return;
        repeat(swarm.factorChangeEveryMs, attempt);
        repeat(quarantineCheckEveryMs, () => checkOnlyCopies(world, nodes));
      },
      onShrinking(staying) {
        const node = random.pick(staying);
        if (swarm.factorChangeEveryMs === 0 || node.state() !== 'up' || !random.chance(killShare)) return;
        node.kill();
        hold(drawDurationMs(50), () => node.start());
      },
      counters: () => ({ memberChanges: accepted }),
    };
  },
};

/** The lowest factor that a run may reach. A single copy would not survive a wiped disk. */
export function lowestFactor({ replicationFactor, factorChangeEveryMs, emptyEveryMs }: SwarmParameters): number {
  if (factorChangeEveryMs === 0) return replicationFactor;
  return emptyEveryMs === 0 ? 1 : 3;
}
