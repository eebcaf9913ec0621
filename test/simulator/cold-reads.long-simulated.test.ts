/** Simulated nodes must prefetch, and see prefetches fail. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { StatePrefetcher } from '../../src/storage/state/prefetcher.ts';
import { simulate } from '../tools/simulator/simulation.ts';
import { basic } from './kept-seeds.ts';

test('prefetches that finish late or fail violate no invariant', async () => {
  const calls = vi.spyOn(StatePrefetcher.prototype, 'prefetch');
  onTestFinished(() => calls.mockRestore());
  const size = { nodes: 3, replicationFactor: 3, partitions: 3, seconds: 10 };
  const { violation } = await simulate({ seed: 1, swarm: { ...basic, ...size, coldReads: true, transactional: true } });
  expect(violation).toBeUndefined();
  const counts = [...new Set(calls.mock.contexts as StatePrefetcher[])].map((prefetcher) => prefetcher.counts);
  expect(counts.some(({ done, failed }) => done > 0 && failed > 0)).toBe(true);
});
