/** Stories for the seeded bugs in elections, replication, reads and durability. */
import { expect } from 'vitest';
import type { ReplicaOutcome } from '../../src/cluster/replica/outcomes.ts';
import { defaults } from '../../src/config/config.ts';
import { encodeConfiguration } from '../../src/core/raft/configuration.ts';
import { EntryKind } from '../../src/core/raft/types.ts';
import type { NodeId } from '../../src/core/ports/ids.ts';
import { openMemoryStorage } from '../tools/simulator/memory-storage.ts';
import {
  appendEntries,
  appended,
  at,
  command,
  configurationOf,
  entriesOfTerms,
  heartbeat,
  heartbeatResponse,
  inTerm,
  limits,
  replica,
  TestMember,
  voted,
} from '../core/raft/member.ts';
import { Nodes } from '../server/node/world.ts';
import { Network } from '../core/raft/network.ts';
import { staleUnderUnknowingLeader } from '../cluster/replica/stories.ts';
import { World } from '../cluster/replica/world.ts';
import { entries, hardState, logWrite, machineState, p1, put, value } from '../storage/building.ts';
import type { Story } from './story.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];

function valueOf(outcome: ReplicaOutcome | undefined): string | undefined {
  return outcome?.type === 'value' && outcome.record ? Buffer.from(outcome.record.value).toString() : outcome?.type;
}

export const stories: readonly Story[] = [
  {
    bug: 'vote-before-durable',
    title: 'a voter that loses its power votes again in the same term',
    run: () => {
      const network = new Network();
      network.member(2).diskHeld = true;
      network.cut(1, 3);
      network.cut(3, 1);
      network.campaign(1);
      network.crash(2);
      network.restart(2);
      network.campaign(3);
      return network.leaders();
    },
    without: [3],
    planted: 'replicas 1 and 3 both lead in term 1',
  },
  {
    bug: 'term-and-vote-apart',
    title: 'a crash after the response keeps the term but loses the vote',
    run: async () => {
      const storage = await openMemoryStorage({ automatic: false });
      let answered = false;
      storage.appendLog(logWrite(p1, { hardState: hardState(2, 3) }), () => {
        answered = true;
      });
      storage.flush();
      await storage.completeBatch('log');
      return { answered, stored: (await storage.crash()).group(p1).hardState };
    },
    without: { answered: true, stored: hardState(2, 3) },
    planted: { answered: true, stored: hardState(2, 0) },
  },
  {
    bug: 'vote-erased-on-step-down',
    title: 'a replica forgets its vote after a failed campaign',
    run: () => {
      const member = new TestMember({ term: 2, votedFor: 3 });
      member.raft.campaign();
      member.receive(heartbeat({ from: 3, term: 2 }));
      return member.raft.status().votedFor;
    },
    without: 3,
    planted: 'one vote per term (5.2)',
  },
  {
    bug: 'notice-beyond-match',
    title: "a watching follower applies an old leader's entry",
    run: () => {
      const network = new Network({
        logs: { 1: entriesOfTerms([1, 2]), 2: entriesOfTerms([1, 2]), 3: entriesOfTerms([1, 1, 1]) },
      });
      network.filter(({ type, to }) => to !== 3 || type !== 'AppendEntriesRequest');
      network.campaign(1);
      network.member(1).raft.maybeSendCommitNotices(() => true);
      const notices = network.member(1).settle().messages;
      const follower = network.member(3);
      for (const notice of notices) if (notice.to === 3) follower.receive(notice);
      return follower.state.entries.map(({ term }) => term);
    },
    without: [],
    planted: [1, 1, 1],
  },
  {
    bug: 'duplicate-vote-counted',
    title: 'two of five elect a leader of their own',
    run: () => {
      const network = new Network({ voters: [1, 2, 3, 4, 5] });
      for (const here of [1, 2]) {
        for (const there of [3, 4, 5]) {
          network.cut(here, there);
          network.cut(there, here);
        }
      }
      network.member(1).raft.campaign();
      network.settle(1);
      for (let message = network.mail.shift(); message !== undefined; message = network.mail.shift()) {
        network.deliver(message);
        network.deliver(message);
      }
      network.campaign(3);
      return network.leaders();
    },
    without: [3],
    planted: 'replicas 1 and 3 both lead in term 1',
  },
  {
    bug: 'pre-vote-refreshes-contact',
    title: 'the pre-votes of a restarted leader keep its followers from replacing it',
    run: async () => {
      const world = await World.start();
      await world.elect('n1');
      world.storages.set(n1, await world.storage('n1').crash({ startCount: 2 }));
      world.host(n1);
      await world.ticks(200);
      return [n1, n2, n3].filter((name) => world.node(name).status().role === 'leader').length;
    },
    without: 1,
    planted: 0,
  },
  {
    bug: 'old-term-counted',
    title: 'an entry that was committed by counting is replaced (figure 8)',
    run: () => {
      const network = new Network({
        logs: { 1: entriesOfTerms([1, 2]), 2: entriesOfTerms([1]), 3: entriesOfTerms([1, 3]) },
        terms: { 1: 3, 2: 3, 3: 3 },
      });
      network.isolate(3);
      network.filter((message) => message.type !== 'AppendEntriesRequest' || message.entries[0]?.term !== 4);
      network.campaign(1);
      network.deliver(
        appendEntries({ from: 1, to: 2, term: 4, prev: [1, 1], entries: [command({ index: 2, term: 2 })] }),
      );
      network.run();
      network.crash(1);
      network.heal();
      network.pass(limits.electionTicksMin);
      // The first campaign is rejected and teaches it the term. The second succeeds.
      network.campaign(3);
      network.campaign(3);
      return network.leaders();
    },
    without: [3],
    planted: 'the leader of term 5 lacks entry 2',
  },
  {
    bug: 'matching-suffix-truncated',
    title: 'a duplicate message removes entries that were committed since',
    run: () => {
      const network = new Network();
      network.campaign(1);
      network.propose(1, 'one');
      const late = network.mail.find((message) => message.type === 'AppendEntriesRequest' && message.to === 2);
      network.propose(1, 'two');
      const lost = network.mail.findLast((message) => message.to === 3);
      network.filter((message) => message !== lost);
      network.run();
      network.deliver(late!);
      network.heal();
      network.isolate(1);
      network.pass(limits.electionTicksMin);
      network.campaign(3);
      return network.leaders().includes(3);
    },
    without: false,
    planted: 'the leader of term 2 lacks entry 3',
  },
  {
    bug: 'commit-beyond-verified',
    title: 'a follower applies an uncommitted entry of its old leader',
    run: () => {
      const network = new Network({
        logs: { 1: entriesOfTerms([1, 2, 2]), 2: entriesOfTerms([1, 3]), 3: entriesOfTerms([1, 3]) },
        terms: { 1: 3, 2: 3, 3: 3 },
      });
      network.isolate(1);
      network.campaign(2);
      network.heal();
      network.pass(3);
      return network.appliedTexts(1);
    },
    without: ['t1i1', 't3i2'],
    planted: 'replica 1 applied another entry at 2: 2 after 3',
  },
  {
    bug: 'own-append-counted-early',
    title: 'an acknowledged write is gone when its leader loses power',
    run: async () => {
      const world = await World.start();
      await world.elect('n1');
      world.stalled.add(n1);
      world.cut.add(n3);
      const asked = world.put('n1', 'a', 'one');
      await world.settle();
      const acknowledged = asked.outcomes.length > 0;
      world.storages.set(n1, await world.storage('n1').crash({ startCount: 2 }));
      world.host(n1);
      world.stalled.clear();
      world.cut.clear();
      world.cut.add(n2);
      world.leaders.clear();
      await world.elect('n1');
      const get = world.get('n1', 'a');
      // It first tries n2, which it cannot reach.
      await world.ticks(2);
      return { acknowledged, read: get.outcomes };
    },
    without: {
      acknowledged: false,
      read: [
        {
          type: 'value',
          origin: { partition: 1, term: 2, nodeId: n1 },
          record: undefined,
          logTime: expect.any(Number) as number,
        },
      ],
    },
    planted: {
      acknowledged: true,
      read: [
        {
          type: 'value',
          origin: { partition: 1, term: 2, nodeId: n1 },
          record: undefined,
          logTime: expect.any(Number) as number,
        },
      ],
    },
  },
  {
    bug: 'change-before-noop',
    title: 'a new leader changes the membership before it has committed an entry',
    // Joint consensus still makes the majorities intersect, so this breaks the rule but loses no write yet.
    run: () => {
      const leader = new TestMember({ entries: entriesOfTerms([1, 1]) });
      leader.becomeLeader();
      const { type } = leader.raft.changeConfiguration({ type: 'changeVoters', voters: [1, 2].map(replica) });
      return { type, commitIndex: leader.raft.status().commitIndex };
    },
    without: { type: 'refused', commitIndex: 0 },
    planted: { type: 'appended', commitIndex: 0 },
  },
  {
    bug: 'removed-replica-votes',
    title: 'voters that the newest configuration removes elect a leader',
    run: () => {
      const body = encodeConfiguration(configurationOf([1, 4, 5]));
      const change = { index: at(1), term: inTerm(1), kind: EntryKind.configuration, body };
      const candidate = new TestMember({ configuration: configurationOf([1, 2, 3]), entries: [change] });
      candidate.raft.campaign();
      for (const from of [2, 3]) candidate.receive(voted({ pre: true, from, to: 1, term: 2, granted: true }));
      for (const from of [2, 3]) candidate.receive(voted({ from, to: 1, term: 2, granted: true }));
      return candidate.raft.status().role;
    },
    without: 'follower',
    planted: 'leader',
  },
  {
    bug: 'transfer-to-lagging',
    title: 'the transferee cannot win its election, which leaves the group without a leader',
    run: () => {
      const network = new Network();
      network.campaign(1);
      network.pass(1);
      network.filter((message) => message.type !== 'AppendEntriesRequest' || message.to !== 3);
      network.propose(1, 'a');
      network.run();
      network.member(1).raft.transferLeadership(replica(3));
      network.run();
      return network.leaders();
    },
    without: [1],
    planted: [],
  },
  {
    bug: 'compacted-prev-truncates',
    title: 'a late message removes entries that its receiver has acknowledged',
    run: () => {
      const network = new Network();
      network.campaign(1);
      network.propose(1, 'a');
      const late = network.mail.find((message) => message.type === 'AppendEntriesRequest' && message.to === 2);
      network.propose(1, 'b', 'c');
      network.pass(2);
      network.propose(1, 'd');
      network.pass(2);
      network.compact(2);
      network.filter((message) => message.type !== 'AppendEntriesRequest' || message.to !== 3);
      network.propose(1, 'e', 'f');
      network.run();
      network.deliver(late!);
      network.heal();
      network.isolate(1);
      network.pass(limits.electionTicksMin);
      network.campaign(2);
      return network.appliedTexts(2);
    },
    without: ['a', 'b', 'c', 'd', 'e', 'f'],
    planted: 'the leader of term 2 lacks entry 7',
  },
  {
    bug: 'quiesced-reads-without-quorum',
    title: 'a quiesced leader serves a read that misses a write of its successor',
    run: () => {
      const network = new Network({ limits: { quiesceTicks: 3 } });
      network.campaign(1);
      network.pass(10);
      expect(network.member(1).raft.quiesced).toBe(true);
      network.isolate(1);
      for (const id of [2, 3]) network.member(id).raft.wake();
      network.pass(2 * limits.electionTicksMax);
      const [leader] = network.leaders().filter((id) => id !== 1);
      network.propose(leader!, 'new');
      network.run();
      network.member(1).raft.readIndex(1);
      network.run();
      return network.reads.map(({ index }) => index < network.judge.highestCommit);
    },
    without: [],
    planted: [true],
  },
  {
    bug: 'read-before-noop',
    title: 'a new leader serves a read as if nothing had been committed',
    run: () => {
      const leader = new TestMember({ entries: entriesOfTerms([1, 1]) });
      leader.becomeLeader();
      leader.raft.readIndex(1);
      leader.settle();
      return leader.receive(heartbeatResponse({ term: 2, readRound: 1 })).reads;
    },
    without: [],
    planted: [{ context: 1, index: 0 }],
  },
  {
    bug: 'fresh-before-noop',
    title: 'a replica that lacks an acknowledged write is reported as fresh',
    run: async () => {
      const world = await World.start(undefined, { quiesceTicks: 0 });
      await world.elect('n1');
      const { value, stalenessMs } = await staleUnderUnknowingLeader(world);
      return `${value}, ${stalenessMs < 500 ? 'young' : 'old'}`;
    },
    without: 'one, old',
    planted: 'one, young',
  },
  {
    bug: 'read-by-clock',
    title: 'a leader that was paused returns an overwritten value',
    run: async () => {
      const world = await World.start();
      await world.elect('n1');
      world.put('n1', 'a', 'old');
      await world.settle();
      const paused = world.node('n1');
      world.replicas.delete(n1);
      await world.elect('n2');
      const put = world.put('n2', 'a', 'new');
      await world.settle();
      expect(put.outcomes).toHaveLength(1);
      world.replicas.set(n1, paused);
      world.cut.add(n1);
      const get = world.get('n1', 'a');
      await world.settle();
      return get.outcomes.map(valueOf);
    },
    without: [],
    planted: ['old'],
  },
  {
    bug: 'stamp-outlives-term',
    title: 'a deposed leader is confirmed by a voter that elected its successor',
    run: async () => {
      const nodes = await Nodes.start();
      await nodes.lead('n1');
      // A quiesced leader sends no message whose response could reveal its successor.
      await nodes.until(() => nodes.replica('n1').status().quiesced);
      for (const [from, to] of [
        [n1, n3],
        [n3, n1],
      ] as const) {
        nodes.network.block(from, to, new Set());
      }
      nodes.replica('n2').prepareShutdown();
      for (const voter of ['n2', 'n3']) nodes.replica(voter).peerGone(n1);
      await nodes.until(() => nodes.leaders().includes('n3'));
      const newest = nodes.replica('n3').status().term;
      const { outcome } = await nodes.done(nodes.get('n1'));
      return outcome.type === 'value' && outcome.origin.term < newest ? 'read in a term that is over' : outcome.type;
    },
    without: 'no_leader',
    // The simulator's checker fails first. Without it, the read would be served in the old term.
    planted: expect.stringContaining('since its replica was in term 1, which is in term 2'),
  },
  {
    bug: 'old-heartbeat-confirms',
    title: 'a read is confirmed by the response to an older heartbeat',
    run: () => {
      const leader = new TestMember({ term: 1 });
      leader.becomeLeader();
      leader.receive(appended({ from: 3, term: 2, index: 1 }));
      leader.raft.readIndex(1);
      leader.settle();
      const follower = new TestMember({ id: 2, term: 2, votedFor: 1 });
      const { messages } = follower.receive(heartbeat({ from: 1, to: 2, term: 1, readRound: 1 }));
      return messages.flatMap((answer) => leader.receive(answer).reads);
    },
    without: [],
    planted: [{ context: 1, index: 1 }],
  },
  {
    bug: 'applied-index-apart',
    title: 'a crash between two batches loses values for good',
    run: async () => {
      const config = { ...defaults.storage, batchBytesMax: 10_000 };
      const storage = await openMemoryStorage({ automatic: false, config });
      storage.appendLog(logWrite(p1, { hardState: hardState(1), entries: entries(1, 2, 1) }), () => undefined);
      storage.flush();
      await storage.completeBatch('log');
      storage.stageState(p1, [put('a', 'x'.repeat(6000))], machineState(1));
      storage.stageState(p1, [put('b', 'y'.repeat(6000))], machineState(2));
      storage.flush();
      await storage.completeBatch('state');
      const after = await storage.crash();
      return { appliedIndex: after.group(p1).machineState.appliedIndex, b: value(after, p1, 'b') };
    },
    without: { appliedIndex: 1, b: undefined },
    planted: { appliedIndex: 2, b: undefined },
  },
  {
    bug: 'fsync-error-swallowed',
    title: 'an acknowledged write is missing after a restart',
    run: async () => {
      const seen: string[] = [];
      const storage = await openMemoryStorage({ automatic: false, onFailure: () => seen.push('failed') });
      storage.appendLog(logWrite(p1, { hardState: hardState(1), entries: entries(1, 1, 1) }), () =>
        seen.push('acknowledged'),
      );
      storage.flush();
      await storage.failBatch('log', new Error('input/output error'));
      const reopened = storage.crash().then(
        (after) => `opened at ${after.log(p1).lastIndex()}`,
        (error: unknown) => (error as Error).message,
      );
      return [...seen, await reopened];
    },
    without: ['failed', 'opened at 0'],
    planted: ['acknowledged', 'log batches end at 0, but 1 was acknowledged'],
  },
];
