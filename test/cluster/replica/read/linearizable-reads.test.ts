/** A read skips its group's ReadIndex round only if every condition of the shared confirmation holds. */
import { describe, expect, test } from 'vitest';
import type { ReplicaOutcome } from '../../../../src/cluster/replica/outcomes.ts';
import type { WaitingRead } from '../../../../src/cluster/replica/pending.ts';
import { LinearizableReads } from '../../../../src/cluster/replica/read/linearizable-reads.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { at, replica } from '../../../core/raft/member.ts';
import { fixedOutcomes } from '../fixed-outcomes.ts';

/** The leader on n1. It has heard stamp 20 from n2 and stamp 30 from n3. */
class Leader {
  leads = true;
  appliedIndex = 5;
  term = 2;
  /** Covers all that this leader and its predecessors have committed. */
  committedBound: number | undefined = 5;
  /** Replicas that form a quorum with the leader. */
  sufficient = [2, 3];
  reachable = ['n2', 'n3'];
  readonly events: string[] = [];
  readonly served: WaitingRead<ReplicaOutcome>[] = [];
  respond: (isSame: boolean) => void = () => undefined;
  readonly reads = new LinearizableReads({
    outcomes: fixedOutcomes,
    self: 'n1' as NodeId,
    raft: {
      committedBound: () => (this.committedBound === undefined ? undefined : at(this.committedBound)),
      readIndexWith: (id) => (this.sufficient.includes(id) ? at(5) : undefined),
      readIndex: () => {
        this.events.push('group round');
        return this.leads;
      },
    },
    limits: { pendingRequestsMax: 1 },
    stamps: {
      current: 1,
      termEntered: () => undefined,
      ask: (nodeId, termStamp, settle) => {
        if (!this.reachable.includes(nodeId)) return false;
        this.events.push(`${nodeId}@${termStamp}`);
        this.respond = settle;
        return true;
      },
    },
    roundTripMs: () => 0,
    leads: () => this.leads,
    term: () => this.term,
    appliedIndex: () => this.appliedIndex,
    wake: () => this.reads.seal(),
    onDue: (read) => {
      this.events.push('served');
      this.served.push(read);
    },
  });

  constructor() {
    this.hear(3, 30);
    this.hear(2, 20);
  }

  hear(id: number, termStamp: number): void {
    this.reads.heard({ replicaId: replica(id), nodeId: `n${id}` as NodeId, termStamp });
  }

  read(): void {
    const query = { type: 'key', key: Buffer.from('a') } as const;
    this.reads.add({ query, deadlineAt: Infinity, answer: ({ type }) => void this.events.push(type) });
  }
}

type Case = readonly [name: string, expected: readonly string[], change: (leader: Leader) => unknown];

test.each<Case>([
  ['nothing changed', ['n2@20'], () => undefined],
  ['n2 forms no quorum', ['n3@30'], (leader) => (leader.sufficient = [3])],
  ['no replica forms a quorum', ['group round'], (leader) => (leader.sufficient = [])],
  ['n2 is unreachable', ['n3@30'], (leader) => (leader.reachable = ['n3'])],
  ['n2 sent a new stamp', ['n2@21'], (leader) => leader.hear(2, 21)],
  ['n2 sent no stamp', ['n3@30'], (leader) => leader.hear(2, 0)],
  ['n2 restarted', ['n3@30'], ({ reads }) => reads.forget('n2' as NodeId)],
  ['leadership changed', ['group round'], ({ reads }) => reads.leadershipChanged()],
])('when %s, a read is confirmed by %j', (_name, expected, change) => {
  const leader = new Leader();
  change(leader);
  leader.read();
  expect(leader.events).toEqual(expected);
});

test.each<Case>([
  ['nothing changed', ['served'], () => undefined],
  ['the leader stepped down', ['group round', 'not_leader'], (leader) => (leader.leads = false)],
  ['the read index is not applied', ['group round'], (leader) => (leader.appliedIndex = 4)],
  ['the replica stopped', ['not_leader'], ({ reads }) => reads.stop()],
])('when the stamp is confirmed and %s: %j', (_name, expected, change) => {
  const leader = new Leader();
  leader.read();
  change(leader);
  leader.respond(true);
  expect(leader.events).toEqual(['n2@20', ...expected]);
});

test('a changed stamp confirms nothing', () => {
  const leader = new Leader();
  leader.read();
  leader.respond(false);
  expect(leader.events).toEqual(['n2@20', 'group round']);
});

test('a read counts against the limit until it is confirmed', () => {
  const leader = new Leader();
  leader.read();
  leader.read();
  leader.respond(true);
  leader.read();
  expect(leader.events).toEqual(['n2@20', 'overloaded', 'served', 'n2@20']);
});

test.each<Case>([
  ['nothing changed', ['served'], () => undefined],
  ['the read index is not applied', ['n2@20'], (leader) => (leader.appliedIndex = 4)],
  ['n2 had another stamp in this term', ['group round'], (leader) => leader.hear(2, 19)],
  ['n2 has a later stamp', ['n2@21'], (leader) => leader.hear(2, 21)],
  ['only n3 had that stamp', ['n2@21'], (leader) => [leader.hear(2, 21), leader.hear(3, 20)]],
  ['the leader stepped down', [], (leader) => (leader.leads = false)],
  ['n2 forms no quorum', ['n3@30'], (leader) => (leader.sufficient = [3])],
  ['leadership changed', ['group round'], ({ reads }) => reads.leadershipChanged()],
])('when a read brings stamp 20 of n2 and %s: %j', (_name, expected, change) => {
  const leader = new Leader();
  change(leader);
  const read = { query: { type: 'point' }, deadlineAt: Infinity, answer: () => undefined } as const;
  leader.reads.add(read, { nodeId: 'n2' as NodeId, termStamp: 20 });
  expect(leader.events).toEqual(expected);
});

describe('a tentative read', () => {
  function readTentatively(leader: Leader): void {
    const query = { type: 'leases', query: { type: 'list', after: 0, limit: 1 }, isTentative: true } as const;
    leader.reads.add({ query, deadlineAt: Infinity, answer: ({ type }) => void leader.events.push(type) });
  }

  test.each([6, undefined])('is confirmed like any other unless all commits, up to %s, are applied', (bound) => {
    const leader = new Leader();
    leader.committedBound = bound;
    readTentatively(leader);
    expect(leader.events).toEqual(['n2@20']);
  });

  test.each([
    [2, 'done'],
    [4, 'not_leader'],
  ])('that begins in term 2 and ends in term %i has the outcome %s', (term, expected) => {
    const leader = new Leader();
    readTentatively(leader);
    leader.term = term;
    leader.served[0]?.answer({
      type: 'done',
      origin: fixedOutcomes.origin(term),
      result: { type: 'leases', records: [] },
      replayed: false,
      logTime: 0,
    });
    expect(leader.events).toEqual(['served', expected]);
  });
});
