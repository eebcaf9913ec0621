/** Outgoing frames and requests: their encodings and limits. */
import type { Socket } from 'node:net';
import { beforeEach, describe, expect, it } from 'vitest';
import { messageBytes } from '../../../src/network/transport/messages.ts';
import type { TcpTransport } from '../../../src/network/transport/tcp-transport.ts';
import { frameOverheadBytes, FrameType } from '../../../src/network/transport/wire.ts';
import { failureOf } from './contract.ts';
import { RawPeer, welcomes } from './raw-peer.ts';
import { TestBed } from './test-bed.ts';
import { addressOf, append, group, heartbeat, helloFrom, nodeA, nodeB, quickConfig, until } from './world.ts';

const bed = TestBed.forEachTest();

describe('a peer that does not read', () => {
  const config = { ...quickConfig, silenceTimeoutMs: 60_000, peerQueueBytesMax: 1 << 20, controlReserveBytes: 2000 };
  const entries = append(1, [Buffer.alloc(100_000)]);
  let a: TcpTransport;
  let stuck: Socket;
  let peer: RawPeer;

  beforeEach(async () => {
    const listener = await bed.listen(welcomes(nodeB, nodeA));
    a = await bed.start(nodeA, { config });
    a.setPeers([addressOf(nodeB, listener)]);
    await until('up', () => a.connected(nodeB));
    peer = listener.peers[0] as RawPeer;
    stuck = peer.socket;
    stuck.pause();
    // The queue limit does not cover the kernel's buffers, so fill those first.
    await until('the kernel takes no more', () => {
      a.send(nodeB, group, entries);
      a.flush();
      return dropped() > 0;
    });
  });

  it('has a bounded queue: entries are dropped and counted, and send returns at once', () => {
    const before = dropped();
    for (let i = 0; i < 1000; i++) a.send(nodeB, group, entries);
    a.flush();
    expect(dropped() - before).toBe(1000);
    expect(queued()).toBeLessThanOrEqual(config.peerQueueBytesMax);
    expect(queued()).toBeGreaterThan(config.peerQueueBytesMax - messageBytes(entries) - 10);
  });

  it('still gets votes and heartbeats, up to the reserve, after the queued entries', async () => {
    // Small appends fill what the large ones left.
    const small = append(1, [Buffer.alloc(10)]);
    const before = dropped();
    while (dropped() === before) a.send(nodeB, group, small);
    const full = dropped();
    for (let round = 1; round <= 10; round++) a.send(nodeB, group, heartbeat(round));
    a.send(nodeB, group, append(1, []));
    expect(dropped()).toBe(full);
    for (let round = 11; round <= 1000; round++) a.send(nodeB, group, heartbeat(round));
    expect(dropped()).toBeGreaterThan(full);
    expect(queued()).toBeLessThanOrEqual(config.peerQueueBytesMax + config.controlReserveBytes);
    a.flush();
    stuck.resume();
    await until('the heartbeats come through', () => lastRounds().includes(10));
    expect(lastRounds().slice(0, 10)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  });

  it('gets no further requests: they fail as never sent', async () => {
    const failure = await failureOf(a.request(nodeB, 'x', Buffer.alloc(200_000), 1000));
    expect(failure).toEqual({ sent: false, reason: 'not sent to b: queue_full', kind: 'congested' });
  });

  function dropped(): number {
    return a.statistics()[0]?.droppedMessages ?? 0;
  }

  function queued(): number {
    return a.statistics()[0]?.queuedBytes ?? 0;
  }

  function lastRounds(): number[] {
    const messages = peer.frames.flatMap((frame) => (frame.type === 'raft' ? frame.envelopes : []));
    return messages.flatMap(({ message }) => (message.type === 'Heartbeat' ? [message.readRound] : []));
  }
});

describe('a peer that requests more than it reads', () => {
  const small = Buffer.from('what a write came to');

  it('gets failures for responses that do not fit, and small responses after the queued ones', async () => {
    const config = { ...quickConfig, silenceTimeoutMs: 60_000, peerQueueBytesMax: 1 << 20 };
    const a = await bed.start(nodeA, { config });
    const peer = await RawPeer.shakeHands(a.port, helloFrom(nodeB, nodeA));
    peer.socket.pause();
    bed.witnessA.answer = () => Promise.resolve(Buffer.alloc(400_000));
    // More than the kernel and the queue take together.
    for (let id = 1; id <= 100; id++) ask(peer, id);
    await until('all were answered', () => bed.witnessA.requests.length === 100);
    bed.witnessA.answer = () => Promise.resolve(small);
    ask(peer, 101);
    await until('the last was answered', () => bed.witnessA.requests.length === 101);
    peer.socket.resume();
    await until('each has an answer', () => answers(peer).length === 101);
    const failures = answers(peer).filter((frame) => frame.type === 'failure');
    expect(failures.length).toBeGreaterThan(0);
    expect(new Set(failures.map(({ reason }) => reason))).toEqual(
      new Set(['too many responses are queued for this peer']),
    );
    expect(answers(peer).at(-1)).toMatchObject({ type: 'response', id: 101, payload: small });
  });

  function ask(peer: RawPeer, id: number): void {
    peer.send(FrameType.request, Buffer.from([0, 0, 0, id, 1, 65, 0xc0]));
  }

  function answers(peer: RawPeer) {
    return peer.frames.filter((frame) => frame.type === 'response' || frame.type === 'failure');
  }
});

describe('sending', () => {
  it('puts all messages of a loop turn into one frame', async () => {
    const [a, listener] = await bed.startTowards(welcomes(nodeB, nodeA));
    await until('up', () => a.connected(nodeB));
    for (let round = 1; round <= 500; round++) a.send(nodeB, group, heartbeat(round));
    a.flush();
    await until('arrival', () => listener.peers[0]?.frames.some((frame) => frame.type === 'raft') ?? false);
    const raft = listener.peers[0]?.frames.flatMap((frame) => (frame.type === 'raft' ? [frame.envelopes.length] : []));
    expect(raft).toEqual([500]);
  });

  it('counts messages, socket writes and bytes, also on the side that responds', async () => {
    const config = { ...quickConfig, pingIntervalMs: 60_000, silenceTimeoutMs: 600_000 };
    const [a, b] = await bed.startPair({ config }, { config });
    const before = a.sent();
    for (let round = 1; round <= 5; round++) a.send(nodeB, group, heartbeat(round));
    a.flush();
    a.flush();
    const bytes = before.bytes + frameOverheadBytes + 5 * messageBytes(heartbeat(1));
    expect(a.sent()).toEqual({ messages: 5, writes: before.writes + 1, bytes });
    await a.request(nodeB, 'x', 1, 10_000);
    expect([a.sent().messages, b.sent().messages]).toEqual([6, 1]);
  });

  it('keeps large entries intact, although their frames share buffers and some wait in the socket', async () => {
    const [a] = await bed.startPair();
    const bodies = Array.from({ length: 60 }, (_, at) => Buffer.alloc(200_000 + at, at));
    for (const [at, body] of bodies.entries()) {
      a.send(nodeB, group, append(1, [body]));
      a.flush();
      if (at % 30 === 29) await until('delivery', () => bed.witnessB.messages.length > at);
    }
    const received = bed.witnessB.messages.flatMap(({ message }) => ('entries' in message ? message.entries : []));
    expect(received.map(({ body }, at) => bodies[at]?.equals(body))).toEqual(bodies.map(() => true));
  });

  it('drops and counts a message too large for a frame, and still sends the others', async () => {
    const config = { ...quickConfig, frameBytesMax: 1000 };
    const [a] = await bed.startPair({ config }, { config });
    a.send(nodeB, group, append(1, [Buffer.alloc(1000)]));
    for (let round = 1; round <= 100; round++) a.send(nodeB, group, heartbeat(round));
    a.flush();
    await until('delivery', () => bed.witnessB.messages.length === 100);
    expect(a.statistics()[0]?.droppedMessages).toBe(1);
    expect(await failureOf(a.request(nodeB, 'x', Buffer.alloc(1000), 1000))).toMatchObject({ sent: false });
    bed.witnessB.answer = () => Promise.resolve(Buffer.alloc(1000));
    expect((await failureOf(a.request(nodeB, 'x', 1, 1000))).reason).toBe('the response exceeds frameBytesMax');
  });

  it('encodes requests as their golden bytes', async () => {
    const [a, listener] = await bed.startTowards(welcomes(nodeB, nodeA));
    await until('up', () => a.connected(nodeB));
    const waiting = failureOf(a.request(nodeB, 'get', { a: 1 }, 60_000));
    await until('arrival', () => frameTypes(listener.peers[0]).includes('request'));
    expect(listener.peers[0]?.received.toString('hex')).toContain('0600000001' + '03676574' + '81a16101');
    await a.close();
    expect(await waiting).toMatchObject({ sent: true });
  });

  it('encodes responses and failures as their golden bytes', async () => {
    const a = await bed.start(nodeA);
    const peer = await RawPeer.shakeHands(a.port, helloFrom(nodeB, nodeA));
    peer.send(FrameType.request, Buffer.from([0, 0, 1, 2, 1, 65, 0xc0]));
    await until('the answer', () => frameTypes(peer).includes('response'));
    expect(peer.received.subarray(-14).toString('hex')).toBe('0000000604575b1e0700000102c0');
    bed.witnessA.answer = () => Promise.reject(new Error('für'));
    peer.send(FrameType.request, Buffer.from([0, 0, 1, 2, 1, 65, 0xc0]));
    await until('the failure', () => frameTypes(peer).includes('failure'));
    expect(peer.received.subarray(-17).toString('hex')).toBe('0000000997924711080000010266c3bc72');
  });

  it('reports a request as never sent when the connection is lost before its bytes leave', async () => {
    const [a] = await bed.startTowards(welcomes(nodeB, nodeA));
    await until('up', () => a.connected(nodeB));
    const waiting = failureOf(a.request(nodeB, 'x', 1, 1000));
    a.setPeers([]);
    expect(await waiting).toEqual({ sent: false, reason: 'connection to b lost: no longer at this address' });
  });
});

describe('requests', () => {
  const config = { ...quickConfig, requestsMax: 3 };

  it('are limited while pending: one more fails at once, as never sent', async () => {
    const [a] = await bed.startPair({ config }, {});
    bed.witnessB.answer = () => new Promise(() => undefined);
    const waiting = [1, 2, 3].map((n) => failureOf(a.request(nodeB, 'x', n, 50)));
    expect(await failureOf(a.request(nodeB, 'x', 4, 50))).toEqual({
      sent: false,
      reason: '3 requests to b are already pending',
      kind: 'congested',
    });
    await Promise.all(waiting);
    bed.witnessB.answer = () => Promise.resolve('room again');
    expect(await a.request(nodeB, 'x', 5, 1000)).toBe('room again');
  });

  it("are limited at the receiver too, where handlers can outlive their callers' timeouts", async () => {
    const [a] = await bed.startPair({}, { config });
    const ends: ((value: unknown) => void)[] = [];
    bed.witnessB.answer = () => new Promise((resolve) => ends.push(resolve));
    await Promise.all([1, 2, 3].map((n) => failureOf(a.request(nodeB, 'x', n, 30))));
    const refused = await failureOf(a.request(nodeB, 'x', 4, 1000));
    expect(refused).toEqual({
      sent: true,
      reason: 'too many requests from this peer are in flight',
      kind: 'congested',
    });
    ends[0]?.('done');
    bed.witnessB.answer = () => Promise.resolve('room again');
    expect(await a.request(nodeB, 'x', 5, 1000)).toBe('room again');
  });
});

function frameTypes(peer: RawPeer | undefined): string[] {
  return peer?.frames.map((frame) => frame.type) ?? [];
}
