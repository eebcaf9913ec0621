/** A split between real replicas, with writes and elections between its steps. */
import { describe, expect, test, vi } from 'vitest';
import { sleep } from '../../../src/base/clock.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { sessionName, sessionRequestName } from '../../../src/core/kv/sessions.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { LogIndex } from '../../../src/core/raft/types.ts';
import { named, put } from '../../core/kv/partition.ts';
import { keyThat, upper } from '../../core/kv/split-partition.ts';
import { serve } from '../../network/rpc/serve.ts';
import { viewOf } from '../controller/move-world.ts';
import { narrow, prepared } from '../replica/stories.ts';
import { childId, frameBytesMax, parentId, SplitScene } from './split-scene.ts';

const key = keyThat('moves');

/** The parent has the value `old` under a key that moves. */
async function withOldValue(): Promise<SplitScene> {
  const scene = await SplitScene.start();
  scene.parent.put('n1', key, 'old');
  await scene.parent.settle();
  return scene;
}

/** Runs `work` after the first such action, which makes the split wait. */
function once(scene: SplitScene, action: string, work: () => unknown): void {
  scene.after = (done) => {
    if (done !== action) return undefined;
    scene.after = () => undefined;
    return work();
  };
}

describe('the child gets', () => {
  test.each(['begin', 'reset', 'read', 'load 1'])('a write that follows the step `%s`', async (action) => {
    const scene = await withOldValue();
    once(scene, action, () => scene.put(key, 'new'));
    scene.begin();
    await scene.until('open');
    expect(scene.inChild(key)).toBe('new');
  });

  test('a changed row after its older version, if both are sent in one round', async () => {
    const scene = await withOldValue();
    const backlog = ['a', 'b', 'c', 'd', 'e', 'f'].map((prefix) => keyThat('moves', prefix));
    const writeAll = () => [scene.put(key, 'new'), ...backlog.map((one) => scene.put(one, 'x'.repeat(1000)))];
    once(scene, 'read', () => Promise.all(writeAll()));
    scene.begin();
    await scene.until('open');
    expect(scene.inChild(key)).toBe('new');
  });

  test('all idempotency records, also that of a session, which is dated ahead', async () => {
    const scene = await SplitScene.start();
    const session = sessionName(scene.parent.node('n1').logClock.now(), Buffer.from('client'));
    const inSession = { ...named(''), name: sessionRequestName(session, 1, 0) };
    for (const dedup of [named('plain'), inSession]) scene.parent.propose('n1', put(keyThat('stays'), 'v'), { dedup });
    await scene.parent.settle();
    scene.begin();
    await scene.until('open');
    expect(scene.child.node('n1').machineState()).toMatchObject({ keys: 0, remembered: 2 });
  });

  test('the horizon of the sessions that expired before the copy', async () => {
    const scene = await SplitScene.start();
    const name = sessionName(500, Buffer.from('client'));
    scene.parent.propose('n1', put(key, 'v'), { dedup: { ...named(''), name: sessionRequestName(name, 1, 0) } });
    await scene.parent.settle();
    const { at } = scene.parent.storage('n1').state(parentId).remembered(name)!;
    scene.parent.propose('n1', { type: 'sweep', expire: [], forget: [{ name, at }] });
    await scene.parent.settle();
    scene.begin();
    await scene.until('open');
    expect(scene.child.storage('n1').state(parentId).sessionHorizon()).toBe(500);
  });

  test('the generation of its parent before any row, and its time only when it opens', async () => {
    const scene = await withOldValue();
    const child = scene.child.node('n1');
    const parent = scene.parent.node('n1');
    parent.changeConfiguration({ type: 'raiseGeneration', generation: 3 });
    await scene.parent.settle();
    const states = new Map<string, unknown>();
    const parentTime = parent.logClock.now();
    scene.after = (action) =>
      states.set(action, [child.committedConfiguration().generation, child.machineState().logTime >= parentTime]);
    scene.begin();
    await scene.until('open');
    expect([states.get('load 1'), states.get('open')]).toEqual([
      [3, false],
      [3, true],
    ]);
  });

  test('no row that is too large for a frame, and the status says so', async () => {
    const scene = await SplitScene.start();
    scene.parent.put('n1', key, 'x'.repeat(frameBytesMax));
    scene.begin();
    await scene.ticks(10);
    expect(scene.inChild(key)).toBeUndefined();
    expect(await scene.host.status(scene.record, Infinity)).toMatchObject({
      blockedBy: expect.stringContaining('raise transport.frameBytesMax') as string,
    });
  });
});

describe('after the pause of the writes has ended by itself', () => {
  /** The load in the pause is the third, and takes until `work` has resolved. */
  async function outlastingPause(work: (scene: SplitScene) => Promise<unknown>): Promise<SplitScene> {
    const scene = await withOldValue();
    once(scene, 'load 3', () => sleep(scene.parent.clock, 1000).then(() => work(scene)));
    scene.begin();
    await scene.until('load 3');
    return scene;
  }

  test('the parent is not narrowed before the child has the writes since', async () => {
    const scene = await outlastingPause((paused) => paused.put(key, 'new'));
    await scene.until('open');
    expect(scene.inChild(key)).toBe('new');
  });

  test('no write comes between the last check and the entry that narrows the parent', async () => {
    let isApplied: Promise<boolean> | undefined;
    const scene = await outlastingPause(async (paused) => void (isApplied = paused.put(key, 'new')));
    await scene.until('open');
    expect(scene.inChild(key)).toBe((await isApplied) === true ? 'new' : 'old');
  });

  test('that entry is not proposed while a transaction that began since locks a key', async () => {
    let lockIndex = 0;
    const scene = await outlastingPause(async ({ parent }) => {
      await prepared(parent, put(key, 'new'));
      lockIndex = parent.node('n1').status().lastIndex;
    });
    await scene.ticks(30);
    expect(scene.parent.node('n1').status().lastIndex).toBe(lockIndex);
  });
});

test('a copy does not start again if an earlier attempt turns out to have narrowed the parent', async () => {
  const scene = await SplitScene.start();
  scene.child.propose('n1', { type: 'split', step: 'reset', attempt: 3, range: upper });
  once(scene, 'begin', () => narrow(scene.parent));
  scene.begin();
  await scene.until('release');
  expect(scene.actions.slice(0, 3)).toEqual(['begin', 'open', 'release']);
});

test('a new leader neither reports nor continues a split until it has applied an entry of its own term', async () => {
  const scene = await SplitScene.start();
  const { parent } = scene;
  await narrow(parent);
  parent.isLost = ({ from, message }) => from === 'n1' && message.type === 'AppendEntriesRequest';
  parent.node('n1').leadership.transfer('n2' as NodeId);
  (await parent.elect('n2')).leadership.transfer('n1' as NodeId);
  await parent.elect('n1');
  scene.begin();
  await scene.ticks(4);
  expect([await scene.host.status(scene.record, Infinity), scene.actions]).toMatchObject([{ phase: 'copy' }, []]);
  parent.isLost = () => false;
  await scene.until('open');
});

test('the parent keeps the moved rows until every voter of the child has them', async () => {
  const scene = await withOldValue();
  const voters = { 1: 'n1', 2: 'n2', 3: 'n3' };
  const parent = scene.parent.node('n1');
  scene.childView = viewOf({ voters, progress: { 3: { matchIndex: 2 as LogIndex } } });
  scene.begin();
  await scene.until('open');
  await scene.ticks(10);
  expect(parent.machineState().keys).toBe(1);
  scene.childView = viewOf({ voters });
  await scene.until('finish');
  expect(parent.machineState().keys).toBe(0);
});

test.each(['begin', 'reset', 'read', 'load 1', 'load 3', 'open', 'release'])(
  'a node that loses the parent during the step `%s` takes no further one',
  async (action) => {
    const scene = await withOldValue();
    once(scene, action, () => scene.hosted.delete(parentId));
    scene.begin();
    await scene.until(action);
    await scene.ticks(5);
    expect([scene.actions.slice(scene.actions.indexOf(action)), scene.failures]).toEqual([[action], []]);
  },
);

describe('a node that loses the parent takes no further step', () => {
  test('after the pause of the writes', async () => {
    const scene = await withOldValue();
    const { writeHold } = scene.parent.node('n1');
    const begin = writeHold.begin.bind(writeHold);
    vi.spyOn(writeHold, 'begin').mockImplementation((onHeld) => {
      scene.hosted.delete(parentId);
      return begin(onHeld);
    });
    scene.begin();
    await scene.until('load 2');
    await scene.ticks(5);
    expect([scene.actions.at(-1), scene.failures]).toEqual(['load 2', []]);
  });

  test('after the entry that narrows it', async () => {
    const scene = await withOldValue();
    const { split } = scene.parent.node('n1');
    const proposeFirst = split.proposeFirst.bind(split);
    vi.spyOn(split, 'proposeFirst').mockImplementation((body, deadlineAt) =>
      proposeFirst(body, deadlineAt).finally(() => scene.hosted.delete(parentId)),
    );
    scene.begin();
    await scene.until('load 3');
    await scene.ticks(5);
    expect([scene.actions.at(-1), scene.failures]).toEqual(['load 3', []]);
  });
});

describe('the leader of a child', () => {
  const reset = encodeCommand({ type: 'split', step: 'reset', attempt: 1, range: upper });

  async function respond(scene: SplitScene, body: Buffer, parentState: object = {}): Promise<unknown> {
    const payload = { body, incarnation: 1, logTime: 0, ...parentState };
    const response = serve(scene.host, 'split.step', { partition: childId, remainingMs: 1000, payload });
    await scene.ticks(1);
    return response;
  }

  test.each([
    ['a truncated step', reset.subarray(0, -1)],
    ['a step of a parent', encodeCommand({ type: 'split', step: 'finish', child: 3 })],
    ['another command', encodeCommand(put(key, 'v'))],
  ])('refuses %s', async (_, body) => {
    const scene = await SplitScene.start();
    expect(await respond(scene, body)).toEqual({ type: 'malformed' });
    expect(scene.child.node('n1').status().lastIndex).toBe(1);
  });

  test.each([{ incarnation: 3 }, { logTime: 5_000_000 }])(
    'takes no step while it cannot take %o from its parent',
    async (ahead) => {
      const scene = await SplitScene.start();
      const child = scene.child.node('n1');
      vi.spyOn(child, 'changeConfiguration').mockReturnValue({
        type: 'refused',
        reason: 'another change is in progress',
      });
      vi.spyOn(child.logClock, 'advanceTo').mockReturnValue();
      await respond(scene, reset, ahead);
      expect(scene.actions).toEqual([]);
      await respond(scene, reset);
      expect(scene.actions).toEqual(['reset']);
    },
  );

  test('does not report the state of a replica that it has lost during the step', async () => {
    const scene = await SplitScene.start();
    once(scene, 'reset', () => scene.hosted.delete(childId));
    expect(await respond(scene, reset)).toMatchObject({ type: 'not_leader' });
  });
});
