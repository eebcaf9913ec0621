/** The router recognizes congestion by the text of a failure. These tests keep the two in step. */
import { expect, it } from 'vitest';
import { isCongestion } from '../../../src/cluster/routing/leader-search.ts';
import { failureOf } from './contract.ts';
import { TestBed } from './test-bed.ts';
import { nodeB, quickConfig } from './world.ts';

const bed = TestBed.forEachTest();
const large = Buffer.alloc(100_000);

it.each(['sender', 'receiver'])('a full send queue on the %s is congestion', async (side) => {
  const limited = { config: { ...quickConfig, peerQueueBytesMax: large.length / 2 } };
  const [a] = await (side === 'sender' ? bed.startPair(limited, {}) : bed.startPair({}, limited));
  bed.witnessB.answer = () => Promise.resolve(large);
  expect(isCongestion(await failureOf(a.request(nodeB, 'x', large, 5000)))).toBe(true);
});

it.each(['sender', 'receiver'])('the request limit of the %s is congestion, and a timeout is not', async (side) => {
  const limited = { config: { ...quickConfig, requestsMax: 1 } };
  const [a] = await (side === 'sender' ? bed.startPair(limited, {}) : bed.startPair({}, limited));
  bed.witnessB.answer = () => new Promise(() => undefined);
  const failures = await Promise.all([10, 5000].map((timeoutMs) => failureOf(a.request(nodeB, 'x', 1, timeoutMs))));
  expect(failures.map(isCongestion)).toEqual([false, true]);
});
