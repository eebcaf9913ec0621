/** One request between nodes of different clusters. */
import { expect, test, vi } from 'vitest';
import { TestBed } from './test-bed.ts';
import { addressOf, nodeA, nodeB, otherClusterId, until, Witness } from './world.ts';

const bed = TestBed.forEachTest();
const request = { kind: 'echo', payload: 7, timeoutMs: 30_000 };

test('a probe gets its response, and does not displace the member of the same name', async () => {
  const verifyHello = vi.fn(() => undefined);
  const [a, b] = await bed.startPair({}, { verifyHello });
  await until('both directions are up', () => a.linked(nodeB) && b.linked(nodeA));
  verifyHello.mockClear();
  const stranger = await bed.startWith(new Witness(), { self: { clusterId: otherClusterId, startCount: 9 } });
  expect(await stranger.probe({ ...request, address: addressOf(nodeB, b) })).toEqual({ from: nodeA, payload: 7 });
  expect([verifyHello.mock.calls, bed.witnessB.requests]).toEqual([[], []]);
  expect([bed.witnessA.peerEvents, bed.witnessB.inboundChanges]).toEqual([[`${nodeB} up`], [nodeA]]);
});

test('a probe fails if another node has the address, or if its own transport closes', async () => {
  const [a, b] = [await bed.start(nodeA), await bed.start(nodeB)];
  const misaddressed = a.probe({ ...request, address: addressOf('c' as typeof nodeB, b) });
  await expect(misaddressed).rejects.toMatchObject({ reason: expect.stringContaining('not c') as string });
  const closed = a.probe({ ...request, address: addressOf(nodeB, b) }).catch((error: unknown) => error);
  await a.close();
  expect(await closed).toMatchObject({ sent: false });
});
