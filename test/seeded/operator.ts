/** Stories for the seeded bugs in the commands of an operator. */
import { mergeEvents } from '../../src/cluster/admin/events.ts';
import { HistoryBuffer } from '../../src/cluster/admin/history-buffer.ts';
import { partitionStatuses } from '../../src/cluster/admin/status.ts';
import type { NodeId } from '../../src/core/ports/ids.ts';
import { SimScheduler } from '../tools/simulator/world/scheduler.ts';
import { SimClock } from '../tools/simulator/world/sim-clock.ts';
import { fourNodes } from '../cluster/controller/controller-world.ts';
import { Nodes, p1 } from '../server/node/world.ts';
import type { Story } from './story.ts';

const n1 = 'n1' as NodeId;
const n2 = 'n2' as NodeId;

export const stories: readonly Story[] = [
  {
    bug: 'dry-run-sets-partitions',
    title: 'an operator asks what two partitions would take',
    async run() {
      const nodes = await Nodes.start({ splits: true });
      const admin = nodes.node('n1').admin()!;
      const deadlineAt = admin.nowMs() + 5000;
      const done = async <T>(work: Promise<T>): Promise<T> =>
        (await nodes.done(nodes.node('n1').counted(work))).outcome;
      await done(admin.changeCluster({ type: 'set_partitions', count: 2 }, { dryRun: true, deadlineAt }));
      const operations = await done(admin.operations(deadlineAt));
      return operations.type === 'operations' && operations.partitioning?.target;
    },
    without: 1,
    planted: 2,
  },
  {
    bug: 'late-cancel-accepted',
    title: 'a drain is cancelled after it has ended',
    async run() {
      const world = await fourNodes();
      await world.remove('n2');
      await world.rest(6000);
      const outcome = await world.ask({ type: 'cancel_drain', nodeId: n2 });
      return [world.standing('n2'), outcome?.type];
    },
    without: ['removed', 'refused'],
    planted: ['removed', 'accepted'],
  },
  {
    bug: 'status-trusts-follower',
    title: 'the status has a report from before a change of leader, and one from after it',
    async run() {
      const nodes = await Nodes.start();
      const reportOf = async (nodeId: NodeId) => {
        await nodes.lead(nodeId);
        return [nodeId, nodes.node(nodeId).readings()!.replicas] as const;
      };
      const reports = new Map([await reportOf(n1), await reportOf(n2)]);
      return partitionStatuses(nodes.world.map, reports)[0]?.leader;
    },
    without: 'n2',
    planted: 'n1',
  },
  {
    bug: 'events-by-observer',
    title: 'two nodes have observed one election',
    run() {
      const election = { id: 'election 1 2', type: 'election', partition: p1, node: n1, detail: '', atMs: 1 } as const;
      return mergeEvents(new Map([n1, n2].map((observer) => [observer, [election]])), 10).length;
    },
    without: 1,
    planted: 2,
  },
  {
    bug: 'rate-by-nominal-interval',
    title: 'a node has served 1,000 operations in the first second of an interval',
    async run() {
      const scheduler = new SimScheduler();
      const none = { bounds: [], counts: [] };
      const others = { errors: 0, requestSeconds: none, fsyncSeconds: none, eventLoopBusyMs: 0, memoryBytes: 0 };
      const history = new HistoryBuffer({
        clock: new SimClock(scheduler, { rate: 1, wallOffsetMs: 0 }, (event) => event()),
        events: { lostSince: () => [] },
        activity: () => ({ ...others, operations: scheduler.now() }),
        partitionCounts: () => [],
      });
      await scheduler.runUntil(1000);
      return history.recent(1000).samples[0]?.figures.operationsPerSecond;
    },
    without: 1000,
    planted: 200,
  },
];
