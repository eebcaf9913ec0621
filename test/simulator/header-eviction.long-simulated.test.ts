/** Simulated nodes must reach the code that runs after a header was evicted from the cache. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { simulate } from '../tools/simulator/simulation.ts';
import { HeaderCache } from '../../src/storage/state/header-cache.ts';
import { basic } from './kept-seeds.ts';

test('a simulated node evicts headers and looks them up again', async () => {
  const lookups = vi.spyOn(HeaderCache.prototype, 'get');
  onTestFinished(() => lookups.mockRestore());
  // Without restarts and snapshots every key passes through the cache, so only an eviction can cause a miss.
  const calm = {
    faults: ['clock jump' as const],
    memberChangeEveryMs: 0,
    clusterChangeEveryMs: 0,
    emptyEveryMs: 0,
    rot: false,
    reserve: 0,
  };
  const wholeLog = { logKeepEntries: 1e6, logBytesMax: 1e9, compactEntriesMin: 1e6 };
  const size = { nodes: 3, replicationFactor: 3, partitions: 1, seconds: 15, hotShare: 0, coldKeys: 100 };
  const { violation, starts, happened } = await simulate({
    seed: 1,
    swarm: { ...basic, ...calm, ...wholeLog, ...size },
  });
  expect([violation, starts, happened.installs]).toEqual([undefined, 3, 0]);
  expect(lookups.mock.results.filter(({ value }) => value === undefined).length).toBeGreaterThan(0);
});
