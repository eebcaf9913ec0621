/** Tests what the simulated network reports about lost peers, and that the bulk lane does not affect the main one. */
import { beforeEach, describe, expect, test } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import type { NodeTransport } from '../../../src/server/node/parts.ts';
import type { Clock } from '../../../src/base/clock.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Hello } from '../../../src/core/ports/transport.ts';
import { Network, type LinkQuality } from '../../tools/simulator/world/network.ts';
import { Random } from '../../tools/simulator/random.ts';
import { SimScheduler } from '../../tools/simulator/world/scheduler.ts';
import { SimTrace } from '../../tools/simulator/trace.ts';
import { failureOf } from '../../network/transport/contract.ts';
import { clusterId, group, heartbeat, nodeA, nodeB, nonce, Witness } from '../../network/transport/world.ts';

const quality: LinkQuality = {
  delayMsMin: 1,
  delayMsMax: 3,
  stragglerChance: 0,
  stragglerMs: 0,
  lossChance: 0,
  duplicateChance: 0,
};
const roundTripMsMax = 2 * quality.delayMsMax;
/** Long enough for any connection to be reestablished. */
const redialedMs = 1000;

let scheduler: SimScheduler;
let network: Network;
let witnessA: Witness;
let witnessB: Witness;
let a: NodeTransport;
/** Events for node a are queued meanwhile. */
let paused: (() => void)[] | undefined;

beforeEach(async () => {
  scheduler = new SimScheduler();
  network = networkOf(scheduler, quality);
  paused = undefined;
  witnessA = new Witness();
  witnessB = new Witness();
  a = join(nodeA, witnessA);
  join(nodeB, witnessB);
  await pass(redialedMs);
});

function networkOf(its: SimScheduler, itsQuality: LinkQuality): Network {
  return new Network({
    scheduler: its,
    random: (stream) => new Random(7, stream),
    trace: new SimTrace(() => its.now()),
    config: defaults.transport,
    quality: itsQuality,
    encoded: true,
  });
}

function join(nodeId: NodeId, witness: Witness, verifyHello: (hello: Hello) => string | undefined = () => undefined) {
  const clock: Clock = {
    monotonicMs: () => scheduler.now(),
    wallMs: () => scheduler.now(),
    after: (delayMs, callback) => scheduler.after(delayMs, callback),
  };
  const transport = network.attach({
    nodeId,
    number: nodeId === nodeA ? 0 : 1,
    clock,
    deliver: (event) => {
      if (nodeId === nodeA && paused !== undefined) paused.push(event);
      else event();
    },
    binding: { self: { featureLevel: 1, nodeId, startCount: 1, nonce, clusterId }, handlers: witness, verifyHello },
  });
  transport.setPeers([nodeA, nodeB].map((peer) => ({ nodeId: peer, host: peer, port: 1 })));
  return transport;
}

async function pass(ms: number): Promise<void> {
  await scheduler.runUntil(scheduler.now() + ms);
}

describe('a peer whose process is gone', () => {
  test('is reported down at once, and as refusing connections once, a round trip later', async () => {
    network.detach(nodeB);
    expect(witnessA.peerEvents).toEqual(['b up', 'b down']);
    await pass(2 * quality.delayMsMin - 0.1);
    expect(witnessA.refused).toEqual([]);
    await pass(roundTripMsMax);
    expect(witnessA.refused).toEqual([nodeB]);
    await pass(10 * redialedMs);
    expect(witnessA.refused).toEqual([nodeB]);
  });

  test('is reported again if it returns and dies again', async () => {
    network.detach(nodeB);
    await pass(redialedMs);
    join(nodeB, new Witness());
    await pass(redialedMs);
    network.detach(nodeB);
    await pass(redialedMs);
    expect(witnessA.peerEvents).toEqual(['b up', 'b down', 'b up', 'b down']);
    expect(witnessA.refused).toEqual([nodeB, nodeB]);
  });

  test('has the same effect after a graceful close, and receives nothing more', async () => {
    const b = network.attachment(nodeB);
    expect(b).toBeDefined();
    await b?.transport().close();
    await pass(redialedMs);
    expect(witnessA.refused).toEqual([nodeB]);
    expect(witnessB.peerEvents).toEqual(['a up']);
  });

  test.each([
    [nodeA, nodeB],
    [nodeB, nodeA],
  ])('is not reported as refusing if the link from %s to %s is blocked', async (from, to) => {
    network.block(from, to, new Set());
    network.detach(nodeB);
    await pass(redialedMs);
    network.heal();
    await pass(redialedMs);
    expect(witnessA.refused).toEqual([]);
  });

  test('is not reported as refusing if it returns within the round trip', async () => {
    network.detach(nodeB);
    join(nodeB, new Witness());
    await pass(redialedMs);
    expect(witnessA.peerEvents).toEqual(['b up', 'b down', 'b up']);
    expect(witnessA.refused).toEqual([]);
  });

  test('is not reported as refusing if it returns and rejects the handshake', async () => {
    network.detach(nodeB);
    join(nodeB, new Witness(), () => 'an old copy');
    await pass(redialedMs);
    expect(a.connected(nodeB)).toBe(false);
    expect(witnessA.refused).toEqual([]);
  });

  test('is reported to a paused node when that resumes', async () => {
    paused = [];
    network.detach(nodeB);
    await pass(redialedMs);
    expect([witnessA.peerEvents, witnessA.refused]).toEqual([['b up'], []]);
    const backlog = paused;
    paused = undefined;
    for (const event of backlog) event();
    expect([witnessA.peerEvents, witnessA.refused]).toEqual([['b up', 'b down'], [nodeB]]);
  });
});

test('a healed link reconnects without reporting a refusal', async () => {
  network.block(nodeA, nodeB, new Set([nodeA, nodeB]));
  expect(witnessA.peerEvents).toEqual(['b up', 'b down']);
  await pass(redialedMs);
  network.unblock(nodeA, nodeB);
  await pass(redialedMs);
  expect(witnessA.peerEvents).toEqual(['b up', 'b down', 'b up']);
  expect([witnessA.refused, witnessB.refused]).toEqual([[], []]);
});

test('a cut link is half open while one end was notified and the other has not timed out', async () => {
  network.block(nodeA, nodeB, new Set([nodeA]));
  expect([witnessA.peerEvents, witnessB.peerEvents]).toEqual([['b up', 'b down'], ['a up']]);
  await pass(defaults.transport.silenceTimeoutMs - 1);
  expect(witnessB.peerEvents).toEqual(['a up']);
  await pass(1);
  expect([witnessA.peerEvents, witnessB.peerEvents]).toEqual([
    ['b up', 'b down'],
    ['a up', 'a down'],
  ]);
});

describe('the bulk lane', () => {
  test('returns responses, and fails with the connection', async () => {
    const answer = a.request(nodeB, 'echo', 'hello', 1000, 'bulk');
    await pass(roundTripMsMax);
    expect(await answer).toBe('hello');
    witnessB.answer = () => new Promise(() => undefined);
    const waiting = failureOf(a.request(nodeB, 'echo', 'hello', 60_000, 'bulk'));
    await pass(roundTripMsMax);
    network.detach(nodeB);
    expect(await waiting).toMatchObject({ sent: true });
    expect(await failureOf(a.request(nodeB, 'echo', 'hello', 1000, 'bulk'))).toMatchObject({ sent: false });
  });

  test('does not change when messages arrive on the main lane', async () => {
    const arrivals = async (bulk: boolean): Promise<readonly number[]> => {
      scheduler = new SimScheduler();
      network = networkOf(scheduler, {
        ...quality,
        lossChance: 0.2,
        duplicateChance: 0.2,
        stragglerChance: 0.2,
        stragglerMs: 50,
      });
      const times: number[] = [];
      witnessB = new Witness();
      witnessB.onMessage = () => void times.push(scheduler.now());
      a = join(nodeA, new Witness());
      join(nodeB, witnessB);
      await pass(redialedMs);
      const requests: Promise<unknown>[] = [];
      for (let round = 1; round <= 100; round += 1) {
        if (bulk) requests.push(a.request(nodeB, 'chunk', Buffer.alloc(1000), 60_000, 'bulk'));
        a.send(nodeB, group, heartbeat(round));
        a.flush();
        await pass(1);
      }
      await pass(redialedMs);
      expect(await Promise.all(requests)).toHaveLength(bulk ? 100 : 0);
      return times;
    };
    const alone = await arrivals(false);
    expect(alone.length).toBeGreaterThan(60);
    expect(await arrivals(true)).toEqual(alone);
  });
});
