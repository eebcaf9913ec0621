/** The slots that pace a store's contenders. */
import { expect, it } from 'vitest';
import { KeyedSemaphore } from '../../../src/client/leases/keyed-semaphore.ts';

it('passes a slot on in order, past contenders that have given up', async () => {
  const slots = new KeyedSemaphore(1);
  const stop = new AbortController();
  const free = await slots.take('a', Infinity, undefined);
  const [aborted, late] = [slots.take('a', Infinity, stop.signal), slots.take('a', 0, undefined)];
  const [second, third] = [slots.take('a', Infinity, undefined), slots.take('a', Infinity, undefined)];
  stop.abort();
  expect([await aborted, await late]).toEqual([undefined, undefined]);
  expect(await slots.take('b', Infinity, undefined)).toBeDefined();
  free?.();
  free?.();
  expect(await second).toBeDefined();
  expect(slots.hasWaiting('a')).toBe(true);
  slots.admit('a', 2);
  expect(await third).toBeDefined();
});
