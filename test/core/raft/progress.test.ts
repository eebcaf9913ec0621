/** A leader's view of one follower: probing, replicating within a window, and waiting for a snapshot. */
import { describe, expect, test } from 'vitest';
import { Progress } from '../../../src/core/raft/progress.ts';
import { seededRandom } from '../../seed.ts';
import { at, replica } from './member.ts';

const window = { inflightMessagesMax: 3, inflightBytesMax: 100 };

function replicating(matchIndex: number): Progress {
  const progress = new Progress(replica(2), at(matchIndex + 1), window);
  progress.succeeded(at(matchIndex));
  return progress;
}

const shape = (progress: Progress) => {
  const { state, matchIndex, nextIndex } = progress.status();
  return [state, matchIndex, nextIndex];
};

describe('probing', () => {
  test('sends one at a time, and again once allowed', () => {
    const progress = new Progress(replica(2), at(5), window);
    expect(progress.canSend()).toBe(true);
    progress.sent(at(6), 10);
    expect(progress.canSend()).toBe(false);
    expect(shape(progress)).toEqual(['probe', 0, 5]);
    progress.allowProbe();
    expect(progress.canSend()).toBe(true);
  });

  test('moves back to the hint on a rejection, but never forward', () => {
    const progress = new Progress(replica(2), at(10), window);
    expect(progress.refused(at(9), at(4))).toBe(true);
    expect(shape(progress)).toEqual(['probe', 0, 5]);
    expect(progress.refused(at(4), at(8))).toBe(true);
    expect(shape(progress)).toEqual(['probe', 0, 4]);
  });

  test('ignores the rejection of a probe other than the one in flight', () => {
    const progress = new Progress(replica(2), at(10), window);
    progress.sent(at(9), 0);
    expect(progress.refused(at(7), at(2))).toBe(false);
    expect(shape(progress)).toEqual(['probe', 0, 10]);
    expect(progress.canSend()).toBe(false);
  });

  test('never moves back to matchIndex', () => {
    const progress = replicating(4);
    progress.sent(at(8), 1);
    expect(progress.refused(at(8), at(0))).toBe(true);
    expect(shape(progress)).toEqual(['probe', 4, 5]);
    expect(progress.refused(at(4), at(0))).toBe(true);
    expect(shape(progress)).toEqual(['probe', 4, 5]);
  });

  test('ends with the first success', () => {
    const progress = new Progress(replica(2), at(10), window);
    expect(progress.succeeded(at(12))).toBe(true);
    expect(shape(progress)).toEqual(['replicate', 12, 13]);
  });

  test('continues after a success below matchIndex', () => {
    const progress = replicating(4);
    progress.refused(at(8), at(0));
    expect(progress.succeeded(at(3))).toBe(false);
    expect(shape(progress)).toEqual(['probe', 4, 5]);
  });
});

describe('replicating', () => {
  test("pipelines until the window's message limit", () => {
    const progress = replicating(0);
    for (const last of [1, 2, 3]) progress.sent(at(last), 1);
    expect(shape(progress)).toEqual(['replicate', 0, 4]);
    expect(progress.canSend()).toBe(false);
    // The second acknowledgement covers the first, which may be lost.
    expect(progress.succeeded(at(2))).toBe(true);
    expect(progress.canSend()).toBe(true);
    progress.sent(at(4), 1);
    progress.sent(at(5), 1);
    expect(progress.canSend()).toBe(false);
  });

  test("pipelines until the window's byte limit", () => {
    const progress = replicating(0);
    progress.sent(at(1), 99);
    expect(progress.canSend()).toBe(true);
    progress.sent(at(2), 500);
    expect(progress.canSend()).toBe(false);
    progress.succeeded(at(1));
    expect(progress.canSend()).toBe(false);
    progress.succeeded(at(2));
    expect(progress.canSend()).toBe(true);
  });

  test('the window counts exactly the unacknowledged messages, in any order of sends and responses', () => {
    const random = seededRandom('progress');
    const draw = (below: number): number => random.whole(0, below - 1);
    const progress = replicating(0);
    let underWay: { readonly last: number; readonly bytes: number }[] = [];
    let [last, answered, fullest] = [0, 0, 0];
    for (let step = 0; step < 2000; step += 1) {
      const bytesTotal = underWay.reduce((sum, { bytes }) => sum + bytes, 0);
      const isFull = underWay.length === window.inflightMessagesMax || bytesTotal >= window.inflightBytesMax;
      expect(progress.canSend()).toBe(!isFull);
      if (isFull) fullest += 1;
      if (!isFull && draw(2) === 0) {
        const bytes = draw(60);
        last += 1 + draw(3);
        progress.sent(at(last), bytes);
        underWay.push({ last, bytes });
      } else {
        answered = Math.max(answered, last - draw(8));
        progress.succeeded(at(answered));
        underWay = underWay.filter((sent) => sent.last > answered);
      }
    }
    expect(fullest).toBeGreaterThan(100);
  });

  test('matchIndex never decreases', () => {
    const progress = replicating(0);
    progress.sent(at(5), 1);
    expect(progress.succeeded(at(5))).toBe(true);
    expect(progress.succeeded(at(3))).toBe(false);
    expect(shape(progress)).toEqual(['replicate', 5, 6]);
  });

  test('a rejection restarts probing from matchIndex, unless it is stale', () => {
    const progress = replicating(3);
    for (const last of [4, 5, 6]) progress.sent(at(last), 1);
    expect(progress.refused(at(3), at(1))).toBe(false);
    expect(shape(progress)).toEqual(['replicate', 3, 7]);
    expect(progress.refused(at(5), at(3))).toBe(true);
    expect(shape(progress)).toEqual(['probe', 3, 4]);
    // The window starts empty when replication starts again.
    progress.succeeded(at(6));
    for (const last of [7, 8, 9]) {
      expect(progress.canSend()).toBe(true);
      progress.sent(at(last), 1);
    }
    expect(progress.canSend()).toBe(false);
  });

  test('sending into a full window, or nothing at all, is a bug', () => {
    const progress = replicating(0);
    expect(() => progress.sent(at(0), 0)).toThrow('replication sends something');
    for (const last of [1, 2, 3]) progress.sent(at(last), 1);
    expect(() => progress.sent(at(4), 1)).toThrow('had to wait');
  });
});

test('while it needs a snapshot nothing is sent, and refusals change nothing', () => {
  const progress = new Progress(replica(2), at(3), window);
  progress.becomeSnapshot();
  expect(progress.canSend()).toBe(false);
  expect(progress.refused(at(0), at(0))).toBe(false);
  progress.succeeded(at(7));
  expect(shape(progress)).toEqual(['snapshot', 7, 8]);
  progress.leaveSnapshot();
  expect(shape(progress)).toEqual(['probe', 7, 8]);
  expect(progress.canSend()).toBe(true);
});

describe('a restart of the follower', () => {
  test('discards its acknowledgements, and probes from the end of the log', () => {
    const progress = replicating(4);
    progress.sent(at(6), 1);
    progress.acknowledgedRound = 7;
    progress.recentlyActive = true;
    progress.restarted(at(9));
    expect(shape(progress)).toEqual(['probe', 0, 10]);
    expect([progress.acknowledgedRound, progress.recentlyActive, progress.canSend()]).toEqual([0, false, true]);
  });
});
