/** Which stages each class of write passes, in which order, and what a wait in one of them does to the rest. */
import { expect, test } from 'vitest';
import type { ReplicaOutcome } from '../../../../src/cluster/replica/outcomes.ts';
import { WritePipeline, writeStages, type WriteRequest } from '../../../../src/cluster/replica/write/pipeline.ts';
import { nodeAccount } from '../../../../src/cluster/scheduler/account.ts';
import { encodeCommand } from '../../../../src/core/kv/command.ts';
import { anyCommand, type Command } from '../../../../src/core/kv/commands/table.ts';
import { put } from '../../../core/kv/partition.ts';
import { fixedOutcomes } from '../fixed-outcomes.ts';

const allStages = ['ranges', 'split', 'catchUp', 'fairShare', 'prefetch', 'keyLocks', 'limits', 'append'];
const guard = (): boolean => true;

/** Each stage passes a write on at once, except the one named `holding`, which waits for `release`. */
function pipelineOf({ isMetadata = false, holding = '', hooked = '' } = {}) {
  const state = { leads: true, term: 5, release: (): void => undefined, loads: 0 };
  const passed: string[] = [];
  const appended: unknown[] = [];
  const outcomes: string[] = [];
  const holds = (stage: string, proceed: () => void): boolean => {
    passed.push(stage);
    if (stage === holding) state.release = proceed;
    return stage === holding;
  };
  const pass = (stage: string, proceed: () => void): void => {
    if (!holds(stage, proceed)) proceed();
  };
  const load = { suspend: () => undefined, resume: () => undefined, end: () => (state.loads -= 1) };
  const pipeline = new WritePipeline({
    outcomes: fixedOutcomes,
    holdWrite: (stage, resume) => {
      if (stage === hooked) state.release = resume;
      return stage === hooked;
    },
    isMetadata,
    leads: () => state.leads,
    term: () => state.term,
    guards: { check: (_ranges, _write, propose) => pass('ranges', () => propose(guard)) },
    split: {
      observer: {
        applied: () => undefined,
        holds: ({ proceed }) => holds('split', proceed),
        charge: () => passed.push('charged to the split'),
      },
    },
    catchUp: { isMetering: true, holds: ({ proceed }) => holds('catchUp', proceed) },
    writes: {
      add: ({ start }) =>
        pass('fairShare', () => {
          state.loads += 1;
          start(load);
        }),
    },
    prefetchGate: { write: (write, proceed) => pass('prefetch', () => proceed(write)) },
    locks: { write: (write, propose) => pass('keyLocks', () => propose(write.body, write, write.answer)) },
    proposals: {
      admit: (_body, conditions, answer, isLimited) => {
        passed.push(...(isLimited ? ['limits'] : []), 'append');
        appended.push(conditions);
        answer({ type: 'done' } as ReplicaOutcome);
      },
    },
  });
  const submit = (command: Command, more: Partial<WriteRequest> = { ifUnchanged: { ranges: [] } }): void =>
    pipeline.submit(
      { body: encodeCommand(command), ...more },
      { deadlineAt: 1000, account: nodeAccount, answer: ({ type }) => outcomes.push(type) },
    );
  return { state, passed, appended, outcomes, submit };
}

const id = { home: 1, revision: 3 };
const urgent: Record<string, Command> = {
  'a renewal': { type: 'lease', step: 'renew', ids: [], owner: undefined },
  'a finish': { type: 'two_phase', step: 'finish', id, revision: 4, branch: 'then' },
  'an abort': { type: 'two_phase', step: 'abort', id },
};

test("a client's write passes every stage", () => {
  const { submit, passed, outcomes } = pipelineOf();
  submit(put('a', 'v'));
  expect([passed, outcomes]).toEqual([allStages, ['done']]);
});

test.each(writeStages)("the simulator's hook holds a write before the stage %s", (hooked) => {
  const [resumed, deposed] = [pipelineOf({ hooked }), pipelineOf({ hooked })];
  for (const { submit } of [resumed, deposed]) submit(put('a', 'v'));
  expect(resumed.passed).toEqual(allStages.slice(0, allStages.indexOf(hooked === 'append' ? 'limits' : hooked)));
  deposed.state.leads = false;
  for (const { state } of [resumed, deposed]) state.release();
  expect([resumed.passed, resumed.outcomes]).toEqual([allStages, ['done']]);
  expect([deposed.appended, deposed.outcomes, deposed.state.loads]).toEqual([[], ['not_leader'], 0]);
});

test('a write without ranges has none checked', () => {
  const { submit, passed } = pipelineOf();
  submit(put('a', 'v'), {});
  expect(passed).toEqual(allStages.slice(1));
});

test("a write of the metadata group does not wait for the clients' writes", () => {
  const { submit, passed } = pipelineOf({ isMetadata: true });
  submit(put('a', 'v'));
  expect(passed).toEqual(['ranges', 'charged to the split', 'prefetch', 'keyLocks', 'limits', 'append']);
});

test('a step of a split waits only for its keys', () => {
  const { submit, passed } = pipelineOf();
  submit({ type: 'split', step: 'drop', keys: [Buffer.from('a')] });
  expect(passed).toEqual(['ranges', 'charged to the split', 'prefetch', 'keyLocks', 'append']);
});

test.each(Object.entries(urgent))('%s skips every wait, and has no key to wait for', (_, command) => {
  const { submit, passed } = pipelineOf();
  submit(command);
  expect([passed, anyCommand.keys(command)]).toEqual([['ranges', 'charged to the split', 'append'], []]);
});

test('a follower refuses a write before any stage', () => {
  const { state, submit, passed, outcomes } = pipelineOf();
  state.leads = false;
  submit(put('a', 'v'));
  expect([passed, outcomes]).toEqual([[], ['not_leader']]);
});

test.each(allStages.slice(0, -2))('a write that waits at %s reaches the append with its conditions', (holding) => {
  const { state, submit, passed, appended, outcomes } = pipelineOf({ holding });
  submit(put('a', 'v'));
  expect(passed.at(-1)).toBe(holding);
  state.term = 7;
  state.release();
  expect([passed, outcomes, state.loads]).toEqual([allStages, ['done'], 0]);
  expect(appended).toMatchObject([{ term: 5, deadlineAt: 1000, guard }]);
});

test.each(['split', 'catchUp', 'fairShare'])(
  'a replica that stops during the wait at %s frees its share',
  (holding) => {
    const { state, submit, passed, outcomes } = pipelineOf({ holding });
    submit(put('a', 'v'));
    state.leads = false;
    state.release();
    expect([passed.includes('prefetch'), outcomes, state.loads]).toEqual([false, ['not_leader'], 0]);
  },
);
