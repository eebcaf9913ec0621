/** Stories for the seeded bugs in range comparisons. */
import { CheckedPartition } from '../cluster/replica/read/checked-partition.ts';
import { put, touch, transaction } from '../core/kv/partition.ts';
import { insertTwice, validateBeforeFinish, validateOnDeposedLeader } from '../server/node/range-world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'validate-before-prepare',
    title: 'two transactions insert into a range that both found empty',
    run: insertTwice,
    without: [false, true],
    planted: [true, true],
  },
  {
    bug: 'validate-unconfirmed',
    title: 'a deposed leader validates a range into which its successor has inserted',
    run: validateOnDeposedLeader,
    without: 'no_leader',
    planted: true,
  },
  {
    bug: 'locks-after-log',
    title: 'a transaction finishes between two slices of the log',
    run() {
      const leader = new CheckedPartition();
      const mark = leader.mark('r/');
      leader.apply(put('x', 'v'.repeat(100_000)));
      leader.onYield = leader.prepare({ home: 2, revision: 1 }, [put('r/new', 'v')]);
      return leader.check([mark]);
    },
    without: 'locked',
    planted: 'unchanged',
  },
  {
    bug: 'validate-past-lock',
    title: 'two ranges are validated between the decision and the finish of a transaction that inserts into both',
    run: validateBeforeFinish,
    without: [false, false],
    planted: [false, true],
  },
  {
    bug: 'touch-unchecked',
    title: 'a scanned key gets a TTL, which has passed when the range is validated',
    run() {
      const leader = new CheckedPartition();
      leader.apply(put('r/key', 'v'));
      const mark = leader.mark('r/');
      leader.apply(transaction(touch('r/key', 1)));
      leader.logTime += 5;
      return leader.check([mark]);
    },
    without: 'changed',
    planted: 'unchanged',
  },
];
