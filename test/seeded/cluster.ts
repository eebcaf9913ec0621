/** Stories for the seeded bugs in membership changes and the node lifecycle. */
import { expect } from 'vitest';
import { nextStep } from '../../src/cluster/controller/moves/move.ts';
import { encodeMapChange } from '../../src/cluster/map/records.ts';
import { rebuildSources } from '../../src/server/node/quarantine/quarantined-directory.ts';
import type { NodeId } from '../../src/core/ports/ids.ts';
import type { ReplicaId } from '../../src/core/raft/types.ts';
import { openMemoryStorage } from '../tools/simulator/memory-storage.ts';
import { AnnouncementWorld, n2 } from '../cluster/addresses/world.ts';
import { JoinsWorld } from '../cluster/controller/joins-world.ts';
import { fourNodes } from '../cluster/controller/controller-world.ts';
import { FakeGroup, promotionLagMax, viewOf } from '../cluster/controller/move-world.ts';
import { moveRecord, names, withFactor } from '../cluster/metadata/samples.ts';
import { config, identityOf } from '../server/node/quarantine/identities.ts';
import { change, grow, restartEmpty, startGrown } from '../server/node/lifecycle/grown-cluster.ts';
import { loseQuorumAtIntroduction, returnAmongDuplicates } from '../server/node/lifecycle/duplicate-world.ts';
import { JoinWorld, p1 as joined } from '../server/node/lifecycle/join-world.ts';
import { append, bytes, hardState, logWrite, p1 } from '../storage/building.ts';
import { staleRead, startDamageable, turnBit } from '../server/node/corrupt-replicas.ts';
import { Nodes, p1 as hosted } from '../server/node/world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'dead-id-founded-again',
    title: 'a restart brings a removed replica back',
    run: async () => {
      const nodes = await Nodes.start();
      const leader = await nodes.lead('n1');
      const { voters, hosts } = leader.status().configuration;
      leader.changeConfiguration({ type: 'changeVoters', voters: voters.filter((id) => hosts.get(id) !== 'n3') });
      const removed = nodes.node('n3');
      await nodes.until(() => removed.replica(hosted) === undefined);
      await nodes.run(1000);
      removed.kill();
      removed.start();
      await nodes.until(() => removed.state() === 'up');
      return removed.replica(hosted) === undefined ? 'stays removed' : 'is back';
    },
    without: 'stays removed',
    planted: 'is back',
  },
  {
    bug: 'raise-overrides-chosen-factor',
    title: 'an operator chooses one copy, and then adds two nodes',
    run: async () => {
      const nodes = await startGrown([], { nodes: 1, replicationFactor: 'auto' });
      await change(nodes, 'n1', { type: 'set_replicas', factor: 1 });
      await grow(nodes, ['n2', 'n3']);
      await nodes.run(5000);
      return nodes.node('n1').map()?.replicationFactor;
    },
    without: 1,
    planted: 3,
  },
  {
    bug: 'duplicate-by-clock-alone',
    title: 'a node returns with its data, among empty ones whose clocks were an hour behind',
    run: returnAmongDuplicates,
    without: [],
    planted: ['n1'],
  },
  {
    bug: 'duplicate-of-lost-quorum',
    title: 'the original loses its quorum just after it has introduced itself',
    run: loseQuorumAtIntroduction,
    without: [],
    planted: ['n1'],
  },
  {
    bug: 'status-ignores-cuts',
    title: 'an operator stops the only node that reaches both others',
    run: async () => {
      const nodes = await Nodes.start();
      const [leader, one, other] = nodes.members as [NodeId, NodeId, NodeId];
      await nodes.lead(leader);
      nodes.network.block(one, other, new Set([one, other]));
      nodes.network.block(other, one, new Set([one, other]));
      await nodes.run(3000);
      const { outcome } = await nodes.done(nodes.node(leader).admin()!.clusterStatus());
      if (outcome.survival.nodes === 1) nodes.node(leader).kill();
      return (await nodes.done(nodes.get(one))).outcome.type;
    },
    without: 'value',
    planted: 'no_leader',
  },
  {
    bug: 'emptied-let-in-unpurged',
    title: 'a wiped node rejoins while it is still a voter',
    run: async () => {
      const world = await JoinsWorld.start();
      const joiner = await world.asked('n3');
      await world.step();
      return joiner.approvals.length > 0 && world.group(1).hosts().includes('n3');
    },
    without: false,
    planted: true,
  },
  {
    bug: 'bootstrap-beside-cluster',
    title: 'the initial members lose their disks after the cluster has grown',
    run: async () => restartEmpty(await startGrown(['n4']), ['n1', 'n2', 'n3']),
    without: ['asks n2, n3, n4', 'asks n1, n3, n4', 'asks n1, n2, n4'],
    planted: ['a new cluster'],
  },
  {
    bug: 'rejoin-only-by-configuration',
    title: 'a sole initial member loses its disk after the cluster has grown',
    run: async () => restartEmpty(await startGrown(['n2'], { nodes: 1 }), ['n1']),
    without: ['asks n2'],
    planted: ['asks '],
  },
  {
    bug: 'emptied-not-buried',
    title: 'a rejoined node does not know which of its replicas are dead',
    run: async () => {
      const world = await JoinWorld.start();
      await world.approve();
      return (await world.storage.crash({ automatic: true })).dead(joined).through;
    },
    without: 5,
    planted: 0,
  },
  {
    bug: 'destroyed-without-tombstone',
    title: 'a destroyed replica leaves no tombstone',
    run: async () => {
      const storage = await openMemoryStorage({ automatic: true });
      await append(storage, logWrite(p1, { hardState: hardState(1), entries: [] }));
      await storage.destroyGroup(p1, { replicaId: 1 as ReplicaId, configuration: bytes('without 1') });
      return (await storage.crash()).dead(p1).through;
    },
    without: 1,
    planted: 0,
  },
  {
    bug: 'directory-before-group',
    title: 'an uncommitted change of voters is treated as complete',
    run: () => {
      const outgoing = { 1: 'n1', 2: 'n2', 3: 'n3' };
      const view = viewOf({ voters: { 1: 'n1', 2: 'n2', 4: 'n4' }, outgoing, committed: false });
      return nextStep(view, names('n1', 'n2', 'n4'), { promotionLagMax, isLow: () => false, isUp: () => true }).type;
    },
    without: 'wait',
    planted: 'done',
  },
  {
    bug: 'source-leaves-first',
    title: 'a group tolerates one failure less during a move',
    run: () => {
      const group = new FakeGroup(['n1', 'n2', 'n3']);
      group.quick = true;
      const next = () =>
        nextStep(group.view(), names('n1', 'n2', 'n4'), { promotionLagMax, isLow: () => false, isUp: () => true });
      for (let step = next(); step.type === 'change'; step = next()) group.apply(step.change);
      return `${group.hosts().join(' ')}, ${group.fewestVoters} at the least`;
    },
    without: 'n1 n2 n4, 3 at the least',
    planted: 'n1 n2 n4, 2 at the least',
  },
  {
    bug: 'retired-before-empty',
    title: 'a drained node is removed before it has destroyed its replicas',
    run: async () => {
      const world = await fourNodes();
      world.clinging.add('n3');
      await world.remove('n3');
      await world.rest();
      return world.standing('n3');
    },
    without: 'draining',
    planted: 'removed',
  },
  {
    bug: 'shrink-to-dead',
    title: 'the only remaining voter is down',
    run: () => {
      const view = viewOf({ voters: { 1: 'n1', 2: 'n2', 3: 'n3' } });
      return nextStep(view, names('n3'), { promotionLagMax, isLow: () => false, isUp: (node) => node !== 'n3' }).type;
    },
    without: 'wait',
    planted: 'change',
  },
  {
    bug: 'doubt-by-target',
    title: 'the target is 3, but the other replicas do not exist yet',
    run: () => {
      const identity = identityOf(1);
      identity.saveMap(encodeMapChange(withFactor(3, 5)));
      return rebuildSources({ config, identity, joinAt: undefined }).length;
    },
    without: 0,
    planted: 2,
  },
  {
    bug: 'removed-while-voting',
    title: 'a drained node is down while a moving group, whose members are unknown, has no leader',
    run: async () => {
      const world = await fourNodes();
      const [partition, group] = [...world.groups].findLast(([, one]) => !one.hosts().includes('n4'))!;
      world.silent.add(partition);
      await world.record({ type: 'move', record: moveRecord(partition, group.hosts(), { reason: 'repair' }) });
      world.up.delete('n4');
      await world.remove('n4');
      await world.rest(40_000);
      return world.standing('n4');
    },
    without: 'draining',
    planted: 'removed',
  },
  {
    bug: 'address-from-old-start',
    title: 'a stale copy announces its address after the real node has',
    run: () => {
      const world = new AnnouncementWorld();
      world.meet(5);
      world.announce(5, 'real');
      world.announce(4, 'copy');
      return world.map.node(n2)?.peer;
    },
    without: 'real:2',
    planted: 'copy:2',
  },
  {
    bug: 'in-doubt-until-restart',
    title: 'a corrupt replica counts towards a majority after a restart',
    run: async () => {
      const nodes = await startDamageable();
      nodes.node('n2').kill();
      await nodes.run(50);
      turnBit(nodes, 'n3');
      await staleRead(nodes, 'n3', 'key-7');
      for (const name of ['n1', 'n3']) {
        nodes.node(name).kill();
        nodes.node(name).start();
      }
      await nodes.run(5000);
      return nodes.leaders();
    },
    without: [],
    planted: expect.stringMatching(/is quarantined, but sends a/),
  },
];
