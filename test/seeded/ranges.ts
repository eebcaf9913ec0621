/** Stories for the seeded bugs in range comparisons. */
import { CheckedPartition } from '../cluster/replica/read/checked-partition.ts';
import { put, touch, transaction } from '../core/kv/partition.ts';
import {
  commitBeforeFinish,
  expireWhileHeld,
  forwardOutdated,
  insertTogether,
  insertWhileLocked,
  retryCommitted,
  splitWhileQueued,
} from '../server/node/one-entry-world.ts';
import {
  collectAfterValidation,
  insertTwice,
  validateBeforeFinish,
  validateOnDeposedLeader,
} from '../server/node/range-world.ts';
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
  {
    bug: 'validate-before-collect',
    title: 'a transaction writes a key and into a range, between the validation and the collection of a read of both',
    run: collectAfterValidation,
    without: false,
    planted: true,
  },
  {
    bug: 'guard-skips-unapplied',
    title: 'two inserts into an empty range reach the leader in one turn',
    run: insertTogether,
    without: [true, false],
    planted: [true, true],
  },
  {
    bug: 'guard-past-lock',
    title: 'an acknowledged transaction has not yet written its key into the range',
    run: commitBeforeFinish,
    without: false,
    planted: true,
  },
  {
    bug: 'guard-lost-in-queue',
    title: 'a key is inserted into the range while the transaction waits for a locked key',
    run: insertWhileLocked,
    without: false,
    planted: true,
  },
  {
    bug: 'guard-ignores-expiry',
    title: 'a scanned key expires while the writes of its partition are held',
    run: expireWhileHeld,
    without: false,
    planted: true,
  },
  {
    bug: 'guard-ignores-split',
    title: 'the child of a split gets a key of the range while the transaction is queued',
    run: splitWhileQueued,
    without: false,
    planted: true,
  },
  {
    bug: 'guard-not-forwarded',
    title: 'a follower receives a transaction whose range has changed',
    run: forwardOutdated,
    without: false,
    planted: true,
  },
  {
    bug: 'failure-unrecorded',
    title: 'a transaction that has changed its own range is retried',
    run: retryCommitted,
    without: [true, true],
    planted: [true, false],
  },
];
