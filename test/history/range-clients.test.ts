/** The range clients accept a correct store, and notice one that ignores ranges. */
import { expect, test } from 'vitest';
import { brokenRule, RangeClients, type RangeStore } from '../tools/history/range-clients.ts';
import { Random } from '../tools/simulator/random.ts';

/** A store in a map. A mark is a prefix with its content, and requests take a random number of promise jobs. */
async function anomaliesOf(checksRanges: boolean): Promise<{ anomalies: string[]; commits: number }> {
  const random = new Random(1);
  const state = new Map<string, string>();
  let now = 0;
  const pause = async (): Promise<void> => {
    for (let jobs = random.whole(1, 20); jobs > 0; jobs -= 1) await Promise.resolve((now += 1));
    if (now > 60_000) clients.stop();
  };
  const entriesOf = (prefix: string) =>
    [...state].flatMap(([key, value]) => (key.startsWith(prefix) ? { key, value } : []));
  const markOf = (prefix: string): string => `${prefix} ${JSON.stringify(entriesOf(prefix))}`;
  const store: RangeStore = {
    now: () => now,
    sleep: pause,
    async page({ prefix }) {
      await pause();
      return { entries: entriesOf(prefix), mark: markOf(prefix), cursor: undefined };
    },
    async commit({ ranges, compare, then }) {
      await pause();
      if (checksRanges && ranges.some((mark) => mark !== markOf(mark.split(' ')[0]!))) return 'conflict';
      if (compare.some(({ key, value }) => state.get(key) !== value)) return 'conflict';
      for (const write of then) {
        if (write.op === 'put') state.set(write.key, write.value);
        else state.delete(write.key);
      }
      return 'committed';
    },
  };
  const clients = new RangeClients({ store, random: random.next, clients: 4, pauseMs: 500 });
  await clients.run();
  expect(await clients.readBack()).toBe(true);
  return { anomalies: clients.anomalies(), commits: clients.counts.commits };
}

test('a store that compares ranges shows no anomaly', async () => {
  const { anomalies, commits } = await anomaliesOf(true);
  expect([anomalies, commits > 300]).toEqual([[], true]);
});

test('a store that ignores them shows a phantom and a broken rule', async () => {
  const { anomalies } = await anomaliesOf(false);
  expect([anomalies[0], anomalies.at(-1)]).toEqual([
    expect.stringMatching(/^cycle|order/),
    expect.stringMatching(/ saw /),
  ]);
});

test.each([
  ['team/', ['team/1', 'team/2', 'team/3'], undefined],
  ['team/', ['team/1', 'team/2', 'team/3', 'team/4'], 'a team of more than 3'],
  ['token/', ['token/left/1'], undefined],
  ['token/', [], 'the token 0 times'],
  ['token/', ['token/left/1', 'token/right/2'], 'the token 2 times'],
  ['people/', ['people/record/1', 'people/index/red/1'], undefined],
  ['people/', ['people/record/1', 'people/index/blue/1'], 'an index that disagrees with its records'],
  ['people/', ['people/record/1'], 'an index that disagrees with its records'],
  ['people/', ['people/index/red/1'], 'an index that disagrees with its records'],
] as const)('the rule of %s for %j', (family, keys, broken) => {
  const entries = keys.map((key) => ({ key, value: 'red' }));
  expect(brokenRule(family, entries, true)).toBe(broken);
});
