/** How watch streams spread over nodes that each follow `WatchBalance`, on a model of their clients and of time. */
import { expect, it } from 'vitest';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { WatchBalance, type CountedStream } from '../../../../src/server/service/watch/balance.ts';
import { Random } from '../../../tools/simulator/random.ts';

interface ModelOptions {
  /** The clients do not move to these nodes. */
  readonly far?: readonly number[];
  /** How many bookmarks pass before a client moves. */
  readonly delay?: number;
  readonly bookmarkMs?: number;
}

interface ModelStream {
  counted: CountedStream;
  move?: { readonly to: number; bookmarksLeft: number } | undefined;
}

function model(initial: readonly number[], { far = [], delay = 0, bookmarkMs = 2500 }: ModelOptions = {}) {
  const state = { nowMs: 0, surveys: 0 };
  const clock = { monotonicMs: () => state.nowMs };
  const random = new Random(1, 'watch balance').next;
  const nodes: WatchBalance[] = initial.map((_, self) => {
    const survey = () => {
      state.surveys += 1;
      const all = nodes.map(({ streams }, at) => ({ nodeId: String(at) as NodeId, streams }));
      return Promise.resolve(all.toSpliced(self, 1));
    };
    return new WatchBalance({ nodeId: String(self) as NodeId, clock, random, survey });
  });
  const streams = initial.flatMap((count, at) =>
    Array.from({ length: count }, (): ModelStream => ({ counted: nodes[at]!.open(() => undefined) })),
  );
  /** Returns whether the stream has moved. */
  const bookmark = (stream: ModelStream): boolean => {
    const named = stream.counted.quieterNode();
    if (named !== undefined && !far.includes(Number(named))) stream.move = { to: Number(named), bookmarksLeft: delay };
    if (stream.move === undefined || stream.move.bookmarksLeft-- > 0) return false;
    stream.counted.close();
    stream.counted = nodes[stream.move.to]!.open(() => undefined);
    stream.move = undefined;
    return true;
  };
  /** Returns the number of moves. */
  const run = async (seconds: number): Promise<number> => {
    let moves = 0;
    for (const endMs = state.nowMs + seconds * 1000; state.nowMs < endMs; state.nowMs += bookmarkMs) {
      moves += streams.filter(bookmark).length;
      await Promise.resolve();
    }
    return moves;
  };
  return { state, run, counts: () => nodes.map(({ streams: count }) => count) };
}

function expectEven(counts: readonly number[]): void {
  expect(Math.min(...counts)).toBeGreaterThanOrEqual(0.9 * Math.max(...counts));
}

it.each([{}, { delay: 2 }, { bookmarkMs: 100 }])(
  'after a rolling restart, streams rebalance a few at a time and then stay, with %j',
  async (options) => {
    const { run, counts } = model([151, 89, 0], options);
    const first = await run(5);
    expect(first).toBeLessThan(40);
    // Eighty must move.
    expect(first + (await run(175))).toBeLessThan(120);
    expectEven(counts());
    expect(await run(120)).toBe(0);
  },
);

it('twenty nodes do not overrun an added one', async () => {
  const { run, counts } = model([...Array.from({ length: 20 }, () => 100), 0]);
  for (let step = 0; step < 60; step += 1) {
    await run(5);
    expect(counts().at(-1)).toBeLessThanOrEqual(100);
  }
  expect(counts().at(-1)).toBeGreaterThan(80);
});

it('a node with thousands of streams sheds a bounded number at a time', async () => {
  expect(await model([5000, 0]).run(5)).toBeLessThan(100);
});

it('empty nodes that are too far for the clients do not keep the near ones uneven', async () => {
  const { run, counts } = model([151, 89, 0, 0, 0, 0], { far: [3, 4, 5] });
  await run(400);
  expectEven(counts().slice(0, 3));
});

it('a node that is not crowded keeps its streams and asks no peer', async () => {
  const { state, run } = model([32, 0, 0]);
  expect([await run(60), state.surveys]).toEqual([0, 0]);
});
