/** Calls to a partition's leader from any node, retried until a leader responds. */
import { describe, expect, test, vi } from 'vitest';
import { QuestionsWorld, serveQuestion } from './leader-calls-world.ts';
import { failure, hint, limits, partition } from './router-world.ts';

const never = new Promise<never>(() => undefined);

function by(node: string): unknown {
  return { by: node, twice: 42 };
}

function unanswered(asked: boolean): unknown {
  return { type: 'unanswered', asked };
}

describe('the leader responds', () => {
  test('locally, without a peer request and with the whole timeout', async () => {
    const world = new QuestionsWorld();
    world.elect('n1', 3);
    expect(await world.ask('n1')).toEqual({ outcome: by('n1'), tookMs: 0 });
    expect([world.asked, world.node('n1').answered]).toEqual([[], [{ of: 21, leftMs: 5000 }]]);
  });

  test('to another replica, with a shorter timeout so that the response arrives in time', async () => {
    const world = new QuestionsWorld();
    world.elect('n2', 3);
    expect(await world.ask('n1')).toEqual({ outcome: by('n2'), tookMs: 0 });
    expect([world.asked, world.node('n2').answered]).toEqual([
      ['n1>n2'],
      [{ of: 21, leftMs: 5000 - limits.forwardReturnMs }],
    ]);
  });

  test('with a minimal timeout if almost no time is left', async () => {
    const world = new QuestionsWorld();
    world.elect('n2', 3);
    await world.ask('n1', { timeoutMs: 10 });
    expect(world.node('n2').answered).toEqual([{ of: 21, leftMs: 1 }]);
  });

  test('to a node without a replica, which follows a hint and caches it', async () => {
    const world = new QuestionsWorld();
    world.elect('n3', 2);
    expect((await world.ask('n4')).outcome).toEqual(by('n3'));
    expect(world.asked).toEqual(['n4>n1', 'n4>n3']);
    expect(world.node('n4').hints.get(partition)).toEqual(hint('n3', 2));
    await world.ask('n4');
    expect(world.asked.slice(2)).toEqual(['n4>n3']);
  });

  test('after all listed members have lost their replicas, when one other node is tried per round', async () => {
    const world = new QuestionsWorld();
    for (const name of ['n1', 'n2', 'n3']) world.node(name).replica.hosted = false;
    world.node('n4').replica.hosted = true;
    world.elect('n4', 7);
    expect((await world.ask('n1')).outcome).toEqual(by('n4'));
    expect(world.asked).toEqual(['n1>n2', 'n1>n3', 'n1>n2', 'n1>n3', 'n1>n4']);
  });

  test('in the first round, if the caller knows where the group is moving', async () => {
    const world = new QuestionsWorld();
    for (const name of ['n1', 'n2', 'n3']) world.node(name).replica.hosted = false;
    world.node('n4').replica.hosted = true;
    world.elect('n4', 7);
    world.moveTarget = [hint('n4', 7).nodeId];
    expect((await world.ask('n1')).outcome).toEqual(by('n4'));
    expect(world.asked).toEqual(['n1>n2', 'n1>n3', 'n1>n4']);
  });

  test('after a deposed leader has named it', async () => {
    const world = new QuestionsWorld();
    world.elect('n3', 4);
    world.node('n1').replica.knows = hint('n2', 3);
    expect(await world.ask('n1')).toEqual({ outcome: by('n3'), tookMs: 0 });
    expect(world.asked).toEqual(['n1>n2', 'n1>n3']);
  });

  test('after the local leader was deposed during the call', async () => {
    const world = new QuestionsWorld();
    world.elect('n1', 3);
    const { double, replica } = world.node('n1');
    const answer = double.handle.bind(double);
    double.handle = (...asked) => {
      if (replica.knows?.nodeId === 'n1') world.elect('n2', 4);
      return answer(...asked);
    };
    expect(await world.ask('n1')).toEqual({ outcome: by('n2'), tookMs: 0 });
    expect(world.asked).toEqual(['n1>n2']);
  });

  test('as soon as an election ends', async () => {
    const world = new QuestionsWorld();
    world.clock.after(333, () => world.elect('n2', 1));
    expect(await world.ask('n1')).toEqual({ outcome: by('n2'), tookMs: 333 });
  });

  test('after an unreachable leader was skipped and replaced', async () => {
    const world = new QuestionsWorld();
    world.elect('n2', 3);
    world.down.add('n2');
    world.clock.after(400, () => world.elect('n3', 4));
    expect(await world.ask('n1')).toEqual({ outcome: by('n3'), tookMs: 400 });
    expect(world.asked).toEqual(['n1>n3']);
  });

  test('to a retry after a response was lost', async () => {
    const world = new QuestionsWorld();
    world.elect('n2', 3);
    world.fault = async (deliver) => {
      world.fault = (again) => again();
      await deliver();
      throw failure(true);
    };
    const { outcome, tookMs } = await world.ask('n1');
    expect(outcome).toEqual(by('n2'));
    expect(tookMs).toBeLessThanOrEqual(limits.leaderRetryDelayMs);
    expect(world.node('n2').answered).toHaveLength(2);
  });
});

describe('no leader responds in time', () => {
  test('an unknown partition fails immediately', async () => {
    const world = new QuestionsWorld();
    expect(await world.ask('n1', { id: 99 })).toEqual({ outcome: unanswered(false), tookMs: 0 });
  });

  test('without a leader, the call is reported as not sent', async () => {
    const world = new QuestionsWorld();
    const { outcome, tookMs } = await world.ask('n1', { timeoutMs: 700 });
    expect(outcome).toEqual(unanswered(false));
    expect(tookMs).toBeGreaterThanOrEqual(700);
    expect(tookMs).toBeLessThanOrEqual(700 + limits.deadlineSweepMs);
    await world.clock.advance(200);
    expect(world.clock.pendingTimers(), 'no timer is left').toBe(0);
  });

  test('with an unresponsive leader, the call is reported as sent', async () => {
    const world = new QuestionsWorld();
    world.elect('n2', 3);
    world.fault = () => never;
    const { outcome, tookMs } = await world.ask('n1', { timeoutMs: 700 });
    expect(outcome).toEqual(unanswered(true));
    expect(tookMs).toBeLessThanOrEqual(700 + limits.deadlineSweepMs);
    expect(world.asked).toEqual(['n1>n2']);
  });

  test('a local handler that does not finish in time may have taken effect', async () => {
    const world = new QuestionsWorld();
    world.elect('n1', 3);
    world.node('n1').double.handle = () => never;
    expect((await world.ask('n1', { timeoutMs: 700 })).outcome).toEqual(unanswered(true));
  });

  test('a local replica that no longer leads has done nothing', async () => {
    const world = new QuestionsWorld();
    world.elect('n1', 3);
    world.node('n1').double.handle = () => Promise.resolve(undefined);
    expect((await world.ask('n1', { timeoutMs: 700 })).outcome).toEqual(unanswered(false));
  });

  test('unreachable peers are not asked, and the search pauses between rounds', async () => {
    const world = new QuestionsWorld();
    for (const name of ['n1', 'n2', 'n3']) world.down.add(name);
    const { outcome } = await world.ask('n4', { timeoutMs: 700 });
    expect(outcome).toMatchObject({ type: 'unanswered' });
    expect(world.asked).toEqual([]);
  });

  test('the same wrong hint is not followed twice', async () => {
    const world = new QuestionsWorld();
    world.node('n1').replica.knows = hint('n2', 3);
    expect((await world.ask('n1', { timeoutMs: 700 })).outcome).toEqual(unanswered(true));
    expect(world.asked).toEqual(['n1>n2']);
  });

  test('nothing is sent after the deadline', async () => {
    const world = new QuestionsWorld();
    world.elect('n2', 3);
    expect((await world.ask('n1', { timeoutMs: 0 })).outcome).toEqual(unanswered(false));
    expect(world.asked).toEqual([]);
  });
});

describe('peer messages are validated', () => {
  const nonsense: readonly unknown[] = [
    null,
    'answer',
    [],
    {},
    { type: 'malformed' },
    { type: 'answer' },
    { type: 'answer', answer: null },
    { type: 'answer', answer: { by: 'n2' } },
    { type: 'answer', answer: { by: 'n2', twice: -1 } },
    { type: 'not_leader' },
    { type: 'not_leader', hint: { nodeId: '../x', term: 9 } },
    { type: 'not_leader', hint: { nodeId: 'n3', term: 1.5 } },
    { type: 'not_leader', hint: { nodeId: 'n3', term: 2 } },
  ];
  test.each(nonsense)('the response %j is ignored, and the search waits for another leader', async (answer) => {
    const world = new QuestionsWorld();
    world.elect('n2', 3);
    world.fault = (deliver, to) => (to === 'n2' ? Promise.resolve(answer) : deliver());
    world.clock.after(300, () => world.elect('n3', 4));
    expect(await world.ask('n1')).toEqual({ outcome: by('n3'), tookMs: 300 });
    expect(world.asked).toEqual(['n1>n2', 'n1>n3']);
  });

  const payload = { of: 1 };
  const requests: readonly unknown[] = [
    null,
    7,
    {},
    { partition, remainingMs: 100 },
    { partition, remainingMs: 100, payload: null },
    { partition, remainingMs: 100, payload: { of: -1 } },
    { partition, remainingMs: -1, payload },
    { partition, remainingMs: '100', payload },
    { partition: -1, remainingMs: 100, payload },
    { remainingMs: 100, payload },
  ];
  test.each(requests)('the request %j is malformed and is not served', async (request) => {
    const world = new QuestionsWorld();
    world.elect('n1', 3);
    const { questions, double, answered } = world.node('n1');
    expect(await serveQuestion(questions, double, request)).toEqual({ type: 'malformed' });
    expect(answered).toEqual([]);
  });

  test('a peer’s timeout is capped at the maximum', async () => {
    const world = new QuestionsWorld();
    world.elect('n1', 3);
    const { questions, double, answered } = world.node('n1');
    await serveQuestion(questions, double, { partition, remainingMs: 2 ** 50, payload });
    expect(answered).toEqual([{ of: 1, leftMs: limits.requestTimeoutMsMax }]);
  });

  test('a node that declines names the leader it knows, even itself, and does not forward', async () => {
    const world = new QuestionsWorld();
    const { questions, double, replica } = world.node('n1');
    const request = { partition, remainingMs: 100, payload };
    expect(await serveQuestion(questions, double, request)).toEqual({ type: 'not_leader', hint: null });
    replica.knows = hint('n2', 3);
    expect(await serveQuestion(questions, double, request)).toEqual({ type: 'not_leader', hint: hint('n2', 3) });
    double.handle = () => Promise.resolve(undefined);
    replica.knows = hint('n1', 4);
    expect(await serveQuestion(questions, double, request)).toEqual({ type: 'not_leader', hint: hint('n1', 4) });
    expect(world.asked).toEqual([]);
  });
});

test.each(['n2', 'n3'])(
  'a call that went around a cut may have run if the answer of %s is invalid',
  async (garbled) => {
    const world = new QuestionsWorld();
    world.elect('n2', 3);
    world.cut = { from: 'n1', to: 'n2', via: 'n3' };
    world.fault = (deliver, to) => deliver().then((answer) => (to === garbled ? { type: 'answer' } : answer));
    const { outcome } = await world.ask('n1', { timeoutMs: 120 });
    expect(world.node('n2').answered.length).toBeGreaterThan(0);
    expect(outcome).toEqual({ type: 'unanswered', asked: true });
  },
);

describe('a call whose response was lost may have taken effect', () => {
  /** n2 leads and serves the first call that reaches it, but its response is lost. */
  function losing(onLost: (world: QuestionsWorld) => void = () => undefined): QuestionsWorld {
    const world = new QuestionsWorld();
    world.elect('n2', 3);
    world.fault = async (deliver, to) => {
      const answer = await deliver();
      if (to !== 'n2') return answer;
      world.down.add('n2');
      onLost(world);
      throw failure(true);
    };
    return world;
  }

  test('also if a third node passed it on, and that node reaches no leader afterwards', async () => {
    const world = losing();
    world.cut = { from: 'n1', to: 'n2', via: 'n3' };
    expect((await world.ask('n1', { timeoutMs: 120 })).outcome).toEqual(unanswered(true));
    expect(world.asked.slice(0, 3)).toEqual(['n1>n3', 'n3>n2', 'n1>n3']);
  });

  test('also if the local replica declines a later attempt', async () => {
    const world = losing((lost) => lost.elect('n1', 4));
    world.node('n1').double.handle = () => Promise.resolve(undefined);
    expect((await world.ask('n1', { timeoutMs: 120 })).outcome).toEqual(unanswered(true));
  });

  test('and its caller is told so, although the next leader responds', async () => {
    const world = losing((lost) => lost.elect('n3', 4));
    const { questions, double } = world.node('n1');
    const onResponseLost = vi.fn();
    const asked = questions.ask(double, { partition, payload: { of: 21 }, deadlineAt: 5000, onResponseLost });
    expect((await world.clock.until(asked, 5000)).outcome).toEqual(by('n3'));
    expect(onResponseLost).toHaveBeenCalledOnce();
  });
});

test.each(['n1', 'n2'])('a leader that has declined a call from %s is asked again while it leads', async (at) => {
  const world = new QuestionsWorld();
  world.elect('n2', 3);
  vi.spyOn(world.node('n2').double, 'handle').mockResolvedValueOnce(undefined);
  expect(await world.ask(at)).toEqual({ outcome: by('n2'), tookMs: limits.leaderRetryDelayMs });
});
