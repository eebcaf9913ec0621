/** A leader compares the replicas of its group: its requests, when it gives up, and which responses count. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { Configuration, LogIndex, ReplicaId, Term } from '../../../src/core/raft/types.ts';
import { encodeDigestResult, type DigestId } from '../../../src/cluster/scrub/digest-messages.ts';
import { refused } from '../../../src/network/rpc/refusal.ts';
import {
  DigestRound,
  type LedGroup,
  type OwnDigestJob,
  type RoundOutcome,
  type RoundTask,
} from '../../../src/cluster/scrub/digest-round.ts';
import type { DigestJobStatus } from '../../../src/cluster/scrub/digest-job.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { StateDigest } from '../../../src/core/ports/storage.ts';
import { VirtualClock } from '../virtual-clock.ts';

const limits = { askEveryMs: 100, askTimeoutMs: 50, silenceMs: 1000 };
const ids = (...numbers: readonly number[]): ReplicaId[] => numbers as ReplicaId[];

function digestOf(text: string, version = 1): StateDigest {
  return { version, sum: Buffer.from(text), records: 3, bytes: 300, miscounted: undefined };
}

/** The voters are n1, which leads, n2 and n3. A learner is on n4. */
class World {
  readonly clock = new VirtualClock();
  readonly asked: string[] = [];
  readonly ended: unknown[] = [];
  /** Each node's response. Rejects if the node has none. */
  readonly begins = new Map<string, unknown>();
  readonly results = new Map<string, unknown>();
  own: DigestJobStatus | 'busy' | 'passed' = { type: 'taken', digest: digestOf('same') };
  ownCancelled = false;
  group: LedGroup | undefined = {
    self: 1 as ReplicaId,
    term: 5 as Term,
    lastIndex: 77 as LogIndex,
    configuration: {
      voters: ids(1, 2, 3),
      votersOutgoing: [],
      learners: ids(4),
      replicaIdMax: 4 as ReplicaId,
      generation: 1,
      hosts: new Map([1, 2, 3, 4].map((id) => [id as ReplicaId, `n${id}`])),
    } satisfies Configuration,
    configurationIndex: 3 as LogIndex,
    settled: true,
  };

  constructor() {
    for (const node of ['n2', 'n3', 'n4']) {
      this.begins.set(node, { type: 'begun' });
      this.takes(node, 'same');
    }
  }

  takes(node: string, text: string, { term = 5, version = 1 } = {}): void {
    this.results.set(node, encodeDigestResult({ type: 'taken', term, ...digestOf(text, version) }));
  }

  round(task: Partial<RoundTask> = {}): DigestRound {
    return new DigestRound(
      {
        clock: this.clock,
        limits,
        group: () => this.group,
        request: (node, kind, payload, timeoutMs) => this.#answer(node, kind, payload as DigestId, timeoutMs),
        takeOwn: () => this.#takeOwn(),
      },
      { partition: 1 as PartitionId, ...task },
    );
  }

  /** The round's outcome and duration. */
  async run(round = this.round()): Promise<{ readonly outcome: RoundOutcome; readonly tookMs: number }> {
    return this.clock.until(round.run(), 120_000);
  }

  #takeOwn(): OwnDigestJob | 'busy' | 'passed' {
    if (this.own === 'busy' || this.own === 'passed') return this.own;
    const status = (): DigestJobStatus => this.own as DigestJobStatus;
    return {
      get status() {
        return status();
      },
      cancel: () => (this.ownCancelled = true),
    };
  }

  #answer(node: NodeId, kind: string, payload: DigestId, timeoutMs: number): Promise<unknown> {
    this.asked.push(`${node} ${kind}`);
    if (kind === 'digest.end') return Promise.resolve(this.ended.push({ node, ...payload }));
    const answer = (kind === 'digest.begin' ? this.begins : this.results).get(node);
    if (answer !== undefined) return Promise.resolve(answer);
    return new Promise((_, reject) => void this.clock.after(timeoutMs, () => reject(new Error('no answer'))));
  }
}

let world: World;
beforeEach(() => {
  world = new World();
});

const voided = (outcome: RoundOutcome): string => (outcome.type === 'void' ? outcome.reason : outcome.verdict.type);
const leftOut = (outcome: RoundOutcome): unknown =>
  outcome.type === 'void' ? undefined : Object.fromEntries(outcome.leftOut);

test('all members are polled, and notified of the end', async () => {
  const { outcome, tookMs } = await world.run();
  expect(outcome).toMatchObject({
    type: 'compared',
    verdict: { type: 'agree' },
    digest: digestOf('same'),
    tookMs: 100,
  });
  expect([leftOut(outcome), tookMs]).toEqual([{}, 100]);
  expect(world.asked).toEqual(
    ['begin', 'result', 'end'].flatMap((kind) => ['n2', 'n3', 'n4'].map((node) => `${node} digest.${kind}`)),
  );
  expect(world.ended[0]).toEqual({ node: 'n2', partition: 1, from: 1, to: 2, term: 5, index: 77, compared: true });
});

test('a follower, learner or leader that differs from a majority is identified', async () => {
  world.takes('n3', 'other');
  world.takes('n4', 'another');
  expect((await world.run()).outcome).toMatchObject({ verdict: { type: 'differ', holders: [1, 2], odd: [3, 4] } });
  world = new World();
  world.own = { type: 'taken', digest: digestOf('other') };
  expect((await world.run()).outcome).toMatchObject({ verdict: { type: 'differ', holders: [2, 3], odd: [1] } });
});

test('the round waits for replicas that are still reading, including the leader', async () => {
  world.results.set('n3', { type: 'reading' });
  world.own = { type: 'reading' };
  world.clock.after(2050, () => world.takes('n3', 'same'));
  world.clock.after(4050, () => (world.own = { type: 'taken', digest: digestOf('same') }));
  const { outcome, tookMs } = await world.run();
  expect([voided(outcome), tookMs]).toEqual(['agree', 4100]);
  expect(world.asked.filter((asked) => asked === 'n2 digest.result')).toHaveLength(1);
});

test.each([{ type: 'busy' }, { type: 'passed' }])(
  'a member that responds %j postpones the round, and the others are released',
  async (answer) => {
    world.begins.set('n3', answer);
    const { outcome, tookMs } = await world.run();
    expect([voided(outcome), tookMs]).toEqual(['a member is busy or has already applied past the index', 0]);
    expect(world.ended).toHaveLength(3);
    expect(world.ended[0]).toMatchObject({ compared: false });
    expect(world.ownCancelled).toBe(true);
  },
);

test.each(['busy', 'passed'] as const)('when this node is %s no request is sent', async (own) => {
  world.own = own;
  expect(voided((await world.run()).outcome)).toBe(`this node: ${own}`);
  expect(world.asked).toEqual([]);
});

test('members that cannot take part are omitted, as long as a majority of the voters remains', async () => {
  world.begins.delete('n3');
  world.results.set('n4', refused('it did not stop there'));
  const { outcome } = await world.run();
  expect([voided(outcome), leftOut(outcome)]).toEqual([
    'agree',
    { 3: 'the digest request failed', 4: 'it did not stop there' },
  ]);
  world.begins.delete('n2');
  expect(voided((await world.run()).outcome)).toBe(
    'too few members are participating (n2: the digest request failed; n3: the digest request failed)',
  );
});

test('a member that stops responding is omitted after a while, but one missed response is tolerated', async () => {
  const { results } = world;
  const answer = results.get('n3');
  results.delete('n3');
  world.clock.after(limits.silenceMs / 2, () => results.set('n3', answer));
  expect(leftOut((await world.run()).outcome)).toEqual({});
  results.delete('n3');
  const { outcome, tookMs } = await world.run();
  expect(leftOut(outcome)).toEqual({ 3: 'it stopped responding' });
  expect(tookMs).toBeLessThanOrEqual(limits.silenceMs + 2 * (limits.askEveryMs + limits.askTimeoutMs));
});

test('a member with another digest version is not compared', async () => {
  world.takes('n3', 'other', { version: 2 });
  const { outcome } = await world.run();
  expect([voided(outcome), leftOut(outcome)]).toEqual(['agree', { 3: 'it uses digest version 2' }]);
});

test.each<[string, Partial<LedGroup> | undefined]>([
  ['it leads no more', undefined],
  ['it leads in another term', { term: 6 as Term }],
  ['its members are other ones', { configurationIndex: 78 as LogIndex }],
  ['a membership change is in progress', { settled: false }],
])('the round is abandoned when %s', async (_what, change) => {
  world.takes('n3', 'other');
  world.clock.after(50, () => (world.group = change && world.group && { ...world.group, ...change }));
  expect(voided((await world.run()).outcome)).toBe('the leader or the membership changed');
  expect(world.ended[0]).toMatchObject({ compared: false });
});

test('the round is abandoned when a member is in a newer term', async () => {
  world.takes('n3', 'other', { term: 6 });
  expect(voided((await world.run()).outcome)).toBe('a member is already in term 6');
});

test('no request is sent during a membership change, or if this node does not lead', async () => {
  world.group = world.group && { ...world.group, settled: false };
  expect(voided((await world.run()).outcome)).toBe('a membership change is in progress');
  world.group = undefined;
  expect((await world.run()).outcome.type).toBe('void');
  expect(world.asked).toEqual([]);
});

test('the round ends on a local read failure or cancellation', async () => {
  world.own = { type: 'failed', reason: 'cancelled' };
  expect(voided((await world.run()).outcome)).toBe('this node: cancelled');
  world.own = { type: 'reading' };
  const round = world.round();
  world.clock.after(500, () => round.cancel());
  const { outcome, tookMs } = await world.run(round);
  expect([voided(outcome), tookMs]).toEqual(['cancelled', 500]);
});

test('the round has no time limit', async () => {
  world.own = { type: 'reading' };
  for (const node of ['n2', 'n3']) {
    world.results.set(node, { type: 'reading' });
    world.clock.after(30_000, () => world.takes(node, 'same'));
  }
  world.clock.after(20_000, () => (world.own = { type: 'taken', digest: digestOf('same') }));
  const { outcome } = await world.run();
  expect([voided(outcome), leftOut(outcome)]).toEqual(['agree', {}]);
});

test('a member that is far slower than a majority is omitted, unless it decides the verdict', async () => {
  world.results.set('n3', { type: 'reading' });
  expect(leftOut((await world.run()).outcome)).toEqual({ 3: 'it reads far slower than the others' });
  expect(world.ended[1]).toMatchObject({ node: 'n3', compared: true, problem: 'it reads far slower than the others' });
  world.takes('n2', 'other');
  world.clock.after(60_000, () => world.takes('n3', 'same'));
  expect((await world.run()).outcome).toMatchObject({ verdict: { type: 'differ', odd: [2] } });
});

test('an urgent round omits a member that stays busy', async () => {
  world.begins.set('n3', { type: 'busy' });
  const { outcome } = await world.run(world.round({ isUrgent: true }));
  expect([voided(outcome), leftOut(outcome)]).toEqual(['agree', { 3: 'it is busy with other scrubs' }]);
});

describe('a round for one slice', () => {
  const part = { slice: { from: Buffer.from('a'), bytesMax: 300 }, bytesLeft: 1000 };
  const resumeAt = Buffer.from('m');

  test('tells the members where the scrub continues', async () => {
    world.own = { type: 'taken', digest: digestOf('same'), resumeAt };
    await world.run(world.round({ part }));
    expect(world.ended[0]).toMatchObject({
      slice: part.slice,
      compared: false,
      next: { from: resumeAt, bytesLeft: 700 },
    });
  });

  test('is repeated if the leader differs, because it may have read too far', async () => {
    world.own = { type: 'taken', digest: digestOf('other'), resumeAt };
    expect((await world.run(world.round({ part }))).outcome).toMatchObject({ type: 'compared', reached: undefined });
  });
});
