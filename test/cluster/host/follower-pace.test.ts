/** When a leader takes a follower to lag. Each sample stands for a quarter of a second. */
import { expect, test } from 'vitest';
import type { LogIndex } from '../../../src/core/raft/types.ts';
import { FollowerPace, type FollowerSyncState } from '../../../src/cluster/host/follower-pace.ts';

const at = (matchIndex: number) => ({ matchIndex: matchIndex as LogIndex, state: 'replicate' }) as const;

/** The leader commits 10,000 entries per sample. Returns the successive verdicts, without repetitions. */
function verdicts(samplesBehind: (sample: number) => number): FollowerSyncState[] {
  const pace = new FollowerPace();
  const seen: FollowerSyncState[] = [];
  let matchIndex = 1;
  for (let sample = 0; sample < 400; sample += 1) {
    const commitIndex = 10_000 * (100 + sample);
    matchIndex = Math.max(matchIndex, commitIndex - 10_000 * samplesBehind(sample));
    pace.sample(at(matchIndex), { commitIndex, isAway: false });
    const verdict = pace.at(at(matchIndex), commitIndex);
    if (verdict !== seen.at(-1)) seen.push(verdict);
  }
  return seen;
}

test('a follower that is a second behind heavy writes stays in sync, also through pauses of three seconds', () => {
  expect(verdicts((sample) => (sample % 50 > 37 ? sample % 50 : 37) - 33)).toEqual(['unconfirmed', 'in_sync']);
});

test('a follower that stays ten seconds behind never counts, although it keeps acknowledging', () => {
  expect(verdicts(() => 40)).toEqual(['unconfirmed', 'lagging']);
});

test('a follower that hovers around the limit does not flap, and counts again once it has caught up', () => {
  const behind = (sample: number): number => (sample < 10 || sample > 300 ? 0 : sample % 60 < 30 ? 26 : 14);
  expect(verdicts(behind)).toEqual(['in_sync', 'lagging', 'in_sync']);
});

test('a follower that needs a snapshot lags at once, and one that has restarted is unconfirmed', () => {
  const pace = new FollowerPace();
  pace.sample(at(7), { commitIndex: 7, isAway: false });
  expect(pace.at({ ...at(7), state: 'snapshot' }, 7)).toBe('lagging');
  expect(pace.at({ ...at(0), state: 'probe' }, 7)).toBe('unconfirmed');
});
