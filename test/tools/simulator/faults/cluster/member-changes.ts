/**
 * Changes the membership of groups directly: adds learners, also on nodes that had a replica before, and promotes,
 * replaces and removes members, including the leader. A group never has fewer voters than it started with, so it
 * tolerates as many corrupt disks. Enough voters stay on the initial nodes that one of them is intact, because the
 * partition map lists no others, and a node without a replica sends its requests there.
 */
import type { PartitionDescriptor } from '../../../../../src/cluster/map/descriptors.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { ConfigurationChange, RaftStatus } from '../../../../../src/core/raft/types.ts';
import type { Fault, FaultContext } from '../fault.ts';

type DrawChange = (status: RaftStatus) => ConfigurationChange | undefined;

/** A move takes two changes, and either may be refused while an earlier one is in flight. */
const stepsPerMove = 4;

export const memberChanges: Fault = {
  background: true,
  create(context) {
    const { world, random, isHealed } = context;
    const everyMs = context.swarm.memberChangeEveryMs;
    let appended = 0;
    const change = (partition: PartitionDescriptor, draw: DrawChange): void =>
      attemptChange(context, partition, draw, () => (appended += 1));
    const attempt = (partition: PartitionDescriptor): void =>
      change(partition, (status) => drawChange(context, partition, status));
    return {
      start: () => context.repeat(everyMs, () => attempt(random.pick(world.map.partitions))),
      // Tests that a new leader refuses changes until it has committed an entry.
      onElected(id) {
        const partition = world.map.partitions.find((candidate) => candidate.id === id);
        if (everyMs === 0 || isHealed() || partition === undefined || !random.chance(0.3)) return;
        world.scheduler.after(random.magnitude(0.05, 20), () => {
          if (!isHealed()) attempt(partition);
        });
      },
      // The replica leaves in the first half of the wait, and a new one arrives in the second.
      onWaiting({ node, partition: id, durationMs }) {
        const partition = world.map.partitions.find((candidate) => candidate.id === id);
        if (everyMs === 0 || partition === undefined) return false;
        for (let step = 0; step < 2 * stepsPerMove; step += 1) {
          const towards = step < stepsPerMove ? stepAway : stepBack;
          world.scheduler.after((durationMs * step) / (2 * stepsPerMove), () => {
            if (!isHealed()) change(partition, (status) => towards(context, node.nodeId, status));
          });
        }
        return true;
      },
      counters: () => ({ memberChanges: appended }),
    };
  },
};

function attemptChange(
  context: FaultContext,
  partition: PartitionDescriptor,
  draw: DrawChange,
  onAppended: () => void,
): void {
  const { world, nodes } = context;
  const leader = nodes.find((node) => node.replica(partition.id)?.status().role === 'leader');
  leader?.run(() => {
    const replica = leader.replica(partition.id);
    if (replica === undefined) return;
    const status = replica.status();
    const change = draw(status);
    if (change === undefined || !keepsInitialNodes(partition, status, change)) return;
    const result = replica.changeConfiguration(change);
    world.trace.text(`${change.type} ${result.type}`);
    world.trace.note(() => `members of p${partition.id}: ${JSON.stringify(change)}: ${JSON.stringify(result)}`);
    if (result.type === 'appended') onAppended();
  });
}

function keepsInitialNodes(
  { replicas }: PartitionDescriptor,
  { configuration }: RaftStatus,
  change: ConfigurationChange,
): boolean {
  if (change.type !== 'changeVoters') return true;
  const corruptedMax = (replicas.length - 1) / 2;
  const hosts = new Set(change.voters.map((replicaId) => configuration.hosts.get(replicaId)));
  return replicas.filter(({ nodeId }) => hosts.has(nodeId)).length > corruptedMax;
}

function drawChange(
  { random, nodes }: FaultContext,
  partition: PartitionDescriptor,
  { configuration }: RaftStatus,
): ConfigurationChange | undefined {
  const { voters, learners } = configuration;
  const [learner] = random.shuffle(learners);
  if (learner !== undefined) {
    if (random.chance(0.15)) return { type: 'removeLearner', replicaId: learner };
    const others = random.chance(0.4) ? voters : random.shuffle(voters).slice(1);
    return { type: 'changeVoters', voters: [...others, learner] };
  }
  const spare = voters.length > partition.replicas.length;
  if (spare && random.chance(0.5)) return { type: 'changeVoters', voters: random.shuffle(voters).slice(1) };
  const taken = new Set(configuration.hosts.values());
  const free = nodes.filter(({ nodeId }) => !taken.has(nodeId));
  return free.length === 0 ? undefined : { type: 'addLearner', host: random.pick(free).nodeId };
}

/** The next change that replaces the node's voter by one on another node. */
function stepAway(
  { random, nodes }: FaultContext,
  nodeId: NodeId,
  { configuration }: RaftStatus,
): ConfigurationChange | undefined {
  const { voters, learners, hosts } = configuration;
  const staying = voters.filter((voter) => hosts.get(voter) !== nodeId);
  if (staying.length === voters.length) return undefined;
  if (learners[0] !== undefined) return { type: 'changeVoters', voters: [...staying, learners[0]] };
  const taken = new Set(hosts.values());
  const [free] = random.shuffle(nodes.filter((node) => !taken.has(node.nodeId)));
  return free && { type: 'addLearner', host: free.nodeId };
}

/** The next change that gives the node a voter again. */
function stepBack(
  _context: FaultContext,
  nodeId: NodeId,
  { configuration }: RaftStatus,
): ConfigurationChange | undefined {
  const { voters, learners, hosts } = configuration;
  if (![...hosts.values()].includes(nodeId)) return { type: 'addLearner', host: nodeId };
  const learner = learners.find((replicaId) => hosts.get(replicaId) === nodeId);
  return learner === undefined ? undefined : { type: 'changeVoters', voters: [...voters, learner] };
}
