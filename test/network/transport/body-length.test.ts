/** What a node knows about whether a peer checks the length of a redirected body. */
import { expect, it } from 'vitest';
import { TestBed } from './test-bed.ts';
import { addressOf, nodeA, nodeB, quickConfig, until } from './world.ts';

const bed = TestBed.forEachTest();
const config = { ...quickConfig, silenceTimeoutMs: 30_000 };
const upgraded = { config, self: { checksBodyLength: true } } as const;

it('follows an upgrade and a rollback of the peer, and is unknown without a connection', async () => {
  const a = await bed.start(nodeA, upgraded);
  for (const checks of [false, true, false]) {
    expect(a.checksBodyLength?.(nodeB)).toBeUndefined();
    const b = await bed.start(nodeB, checks ? upgraded : { config });
    a.setPeers([addressOf(nodeB, b)]);
    await until('a is connected', () => a.connected(nodeB));
    expect(a.checksBodyLength?.(nodeB)).toBe(checks);
    await b.close();
    await until('a has lost b', () => !a.connected(nodeB));
  }
});

it('is known from the connection of a peer that cannot be dialed', async () => {
  const a = await bed.start(nodeA, upgraded);
  const gone = await bed.start(nodeB);
  await gone.close();
  a.setPeers([addressOf(nodeB, gone)]);
  const b = await bed.start(nodeB, upgraded);
  b.setPeers([addressOf(nodeA, a)]);
  await until('b is connected', () => b.connected(nodeA));
  expect(a.checksBodyLength?.(nodeB)).toBe(true);
});
