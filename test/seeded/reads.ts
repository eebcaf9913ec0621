/** Stories for the seeded bugs in shared, atomic and stale reads. Each returns the values that were read. */
import { readAtDeposedLeader } from '../cluster/replica/cold-world.ts';
import {
  readAroundWrite,
  readBeforeFinish,
  readMovingToken,
  readPastDeposedLeader,
} from '../server/node/read-world.ts';
import { readWhileCatchingUp } from '../server/node/replaying-world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'stale-term-stamp',
    title: 'a listing gets an overwritten value from a deposed leader',
    run: () => readPastDeposedLeader('n1', 'listing'),
    without: 'no_leader',
    planted: 'old',
  },
  {
    bug: 'forwarded-stamp-unchecked',
    title: 'a get through a follower returns an overwritten value from its deposed leader',
    run: () => readPastDeposedLeader('n2', 'get'),
    without: 'no_leader',
    planted: 'old',
  },
  {
    bug: 'overlapping-collections',
    title: 'an atomic read sees half of a transaction',
    run: readAroundWrite,
    without: 'new new',
    planted: 'old new',
  },
  {
    bug: 'absent-unchecked',
    title: 'an atomic read misses a token that moves between two keys',
    run: () => readMovingToken(),
    without: 'token -',
    planted: '- -',
  },
  {
    bug: 'collect-past-lock',
    title: 'an atomic read misses the unfinished share of an acknowledged transaction',
    run: readBeforeFinish,
    without: 'new new',
    planted: '- new',
  },
  {
    bug: 'checked-before-prefetch',
    title: 'a get that waited for the disk returns an overwritten value from a deposed leader',
    run: readAtDeposedLeader,
    without: ['not_leader'],
    planted: ['old'],
  },
  {
    bug: 'catching-up-serves-first',
    title: 'a stale read through a node that has returned misses a key that its peers have',
    run: () => readWhileCatchingUp({ raft: { appendBytesMax: 1024, inflightBytesMax: 1024 } }),
    without: ['found at a peer', 'found locally'],
    planted: ['missing locally', 'found locally'],
  },
];
