/** A link is up only while Raft messages pass in both directions. */
import { expect, it } from 'vitest';
import { RawPeer, welcomes } from './raw-peer.ts';
import { TestBed } from './test-bed.ts';
import { addressOf, helloFrom, nodeA, nodeB, quickConfig, systemClock, until } from './world.ts';

const bed = TestBed.forEachTest();
const config = { ...quickConfig, pingIntervalMs: 100_000, silenceTimeoutMs: 300_000 };

it('is down while the peer does not dial back, although requests work, and each change is reported', async () => {
  const a = await bed.start(nodeA, { config });
  const b = await bed.start(nodeB, { config });
  a.setPeers([addressOf(nodeB, b)]);
  await until('a has dialed', () => a.connected(nodeB));
  expect(await a.request(nodeB, 'echo', 1, 30_000)).toBe(1);
  expect([a.linked(nodeB), b.linked(nodeA)]).toEqual([false, false]);

  b.setPeers([addressOf(nodeA, a)]);
  await until('both are linked', () => a.linked(nodeB) && b.linked(nodeA));
  await b.request(nodeA, 'echo', 1, 30_000, 'bulk');
  expect(bed.witnessA.inboundChanges).toEqual([nodeB]);

  b.setPeers([]);
  await until('the link is down', () => !a.linked(nodeB));
  expect(bed.witnessA.inboundChanges).toEqual([nodeB, nodeB]);
  expect(a.statistics()).toMatchObject([{ connected: true }]);
  expect(bed.witnessA.peerEvents).toEqual(['b up']);
});

it('is not up with a peer that names no cluster', async () => {
  const [a, b] = await bed.startPair({ config }, { config, self: { clusterId: undefined } });
  expect([a.linked(nodeB), b.linked(nodeA)]).toEqual([false, false]);
  expect(bed.witnessA.inboundChanges).toEqual([]);
});

it.each(['inbound', 'outbound'])('is down while the %s connection is overdue, which stays open', async (silent) => {
  let now = 0;
  const clock = { ...systemClock, monotonicMs: () => now };
  const [a, listener] = await bed.startTowards(welcomes(nodeB, nodeA), { config, clock });
  const dialer = await RawPeer.shakeHands(a.port, helloFrom(nodeB, nodeA));
  await until('linked', () => a.linked(nodeB));
  const speakInbound = (): void => dialer.sendHeartbeat(1);
  const speakOutbound = (): void => listener.peers[0]?.sendPong();

  now += config.silenceTimeoutMs / 2;
  expect(a.linked(nodeB)).toBe(true);
  if (silent === 'inbound') {
    const response = a.request(nodeB, 'x', null, 30_000);
    listener.peers[0]?.sendResponse(1);
    await response;
  } else {
    speakInbound();
    await until('it arrives', () => bed.witnessA.messages.length === 1);
  }
  now += 1;
  expect(a.linked(nodeB)).toBe(false);
  expect(a.statistics()).toMatchObject([{ connected: true, inbound: true }]);

  (silent === 'inbound' ? speakInbound : speakOutbound)();
  await until('linked again', () => a.linked(nodeB));
});
