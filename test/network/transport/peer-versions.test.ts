/** Node a meets a node b whose hello could be that of 0.8 or of 0.9. */
import { describe, expect, test } from 'vitest';
import { formationStateRpc } from '../../../src/cluster/bootstrap/formation-messages.ts';
import { announceRpc } from '../../../src/cluster/addresses/announcements.ts';
import { joinStateRpc } from '../../../src/cluster/features/join-state.ts';
import { remoteFailureKind } from '../../../src/core/ports/failure-reasons.ts';
import type { Hello } from '../../../src/core/ports/transport.ts';
import type { Frame } from '../../../src/network/transport/frames.ts';
import { encodePayload } from '../../../src/network/transport/payloads.ts';
import type { TcpTransport } from '../../../src/network/transport/tcp-transport.ts';
import { FrameType } from '../../../src/network/transport/wire.ts';
import { memberSeenRpc } from '../../../src/server/node/lifecycle/start-counts.ts';
import { RawPeer, welcomes } from './raw-peer.ts';
import { TestBed } from './test-bed.ts';
import { addressOf, group, heartbeat, helloFrom, nodeA, nodeB, quickConfig, until } from './world.ts';

const bed = TestBed.forEachTest();
/** No connection ends, and no request stops waiting, for a timeout. */
const patient = { config: { ...quickConfig, silenceTimeoutMs: 60_000, handshakeTimeoutMs: 60_000 } };
const remedy = /^b runs a version before 0\.9.* upgrade every node to 0\.9 first, or stop all nodes/;

/** The successive processes of node b. */
class OldNode {
  /** The connections that began with the hello of a probe. */
  readonly probes: RawPeer[] = [];
  readonly accepted: RawPeer[] = [];
  respondsToProbes = true;
  #version: '0.8' | '0.9';
  #startCount = 1;

  constructor(version: '0.8' | '0.9') {
    this.#version = version;
  }

  readonly play = (peer: RawPeer): void => {
    peer.socket.once('data', () => {
      const [first] = peer.frames;
      const isProbe = first?.type === 'hello' && first.hello.isProbe === true;
      (isProbe ? this.probes : this.accepted).push(peer);
      if (!isProbe) peer.sendHello(this.hello({ lane: peer.lane }));
      else if (this.respondsToProbes) this.respond(peer);
    });
  };

  hello(changes: Partial<Hello> = {}): Hello {
    const startCount = this.#startCount;
    return helloFrom(nodeB, nodeA, { mayBeTooOld: true, startCount, nonce: `${startCount}`.repeat(32), ...changes });
  }

  respond(probe: RawPeer): void {
    probe.sendHello(this.hello(this.#version === '0.9' ? { isProbe: true } : {}));
  }

  restart(version: '0.8' | '0.9'): void {
    this.#version = version;
    this.#startCount++;
    for (const peer of this.accepted.splice(0)) peer.socket.destroy();
  }

  dial(a: TcpTransport, changes: Partial<Hello> = {}): Promise<RawPeer> {
    return RawPeer.shakeHands(a.port, this.hello(changes));
  }
}

function sendRequest(peer: RawPeer, kind: string, payload: unknown = null): void {
  peer.send(FrameType.request, Buffer.from([0, 0, 0, 1, kind.length]), Buffer.from(kind), encodePayload(payload));
}

/** Sends a Raft message and a write, and resolves once node a has read them. */
async function sendWork(peer: RawPeer): Promise<void> {
  peer.sendHeartbeat(1);
  sendRequest(peer, 'forward');
  peer.send(FrameType.ping);
  await until('the pong', () => peer.frames.some(({ type }) => type === 'pong'));
}

async function responseTo(peer: RawPeer, kind: string, payload?: unknown): Promise<Frame | undefined> {
  const at = peer.frames.length;
  sendRequest(peer, kind, payload);
  await until('the response', () => peer.frames.length > at);
  return peer.frames[at];
}

const received = () => [...bed.witnessA.rounds(), ...bed.witnessA.requests.map(({ kind }) => kind)];

test('a node of this version is not probed', async () => {
  const [a, listener] = await bed.startTowards(welcomes(nodeB, nodeA), patient);
  await until('it is up', () => a.connected(nodeB));
  expect(listener.peers).toHaveLength(1);
});

describe('a node of 0.8', () => {
  test('is sent nothing but hellos, and is probed once', async () => {
    const b = new OldNode('0.8');
    const [a] = await bed.startTowards(b.play, patient);
    await until('it was dialed three times', () => {
      a.send(nodeB, group, heartbeat(1));
      a.flush();
      return b.accepted.length >= 3 || a.connected(nodeB);
    });
    await expect(a.request(nodeB, 'forward', null, 1000)).rejects.toMatchObject({ sent: false });
    expect(new Set(b.accepted.flatMap(({ frames }) => frames.map(({ type }) => type)))).toEqual(new Set(['hello']));
    expect([bed.witnessA.peerEvents, b.probes.length, a.isTooOld?.(nodeB)]).toEqual([[], 1, true]);
  });

  test.each(['main', 'bulk'] as const)('gets nothing through on the %s lane, and is told what to do', async (lane) => {
    const b = new OldNode('0.8');
    const a = await bed.start(nodeA, patient);
    const early = await b.dial(a, { lane });
    if (lane === 'main') await sendWork(early);
    else sendRequest(early, 'snapshot.chunk');
    expect(received()).toEqual([]);
    a.setPeers([addressOf(nodeB, await bed.listen(b.play))]);
    await until('its connection is closed', () => early.closed);
    const { frames } = await b.dial(a, { lane });
    expect(frames).toEqual([{ type: 'refusal', reason: expect.stringMatching(remedy) as string }]);
    expect([received(), bed.witnessA.inboundChanges]).toEqual([[], []]);
  });

  test('can still find out that its directory is stale or wiped', async () => {
    const b = new OldNode('0.8');
    const [a] = await bed.startTowards(b.play, { config: { ...patient.config, handshakeTimeoutMs: 500 } });
    await until('the verdict', () => a.isTooOld?.(nodeB) === true);
    const starting = await b.dial(a, { clusterId: undefined });
    for (const { name } of [memberSeenRpc, formationStateRpc]) {
      expect(await responseTo(starting, name)).toMatchObject({ type: 'response' });
    }
    expect(await responseTo(starting, 'formation.prepare')).toMatchObject({ type: 'failure' });
  });

  test('is reached by a node that checks its own directory', async () => {
    const b = new OldNode('0.8');
    const [a] = await bed.startTowards(b.play, { self: { clusterId: undefined }, acceptsAnyVersion: true });
    await until('it is up', () => a.connected(nodeB));
    expect(b.probes).toEqual([]);
  });
});

describe('a node of 0.9', () => {
  test('is linked once it has responded to the probe, and its early requests are then served', async () => {
    const b = new OldNode('0.9');
    b.respondsToProbes = false;
    const [a] = await bed.startTowards(b.play, patient);
    const inbound = await b.dial(a);
    await sendWork(inbound);
    await until('the probe', () => b.probes.length > 0);
    expect([received(), a.connected(nodeB)]).toEqual([[], false]);
    for (const probe of b.probes) b.respond(probe);
    await until('the link', () => a.linked(nodeB));
    inbound.sendHeartbeat(2);
    await until('the message', () => bed.witnessA.messages.length > 0);
    expect([received(), bed.witnessA.inboundChanges]).toEqual([[2, 'forward'], [nodeB]]);
  });

  test('is probed at the address that it announces to a node that waits to join', async () => {
    const b = new OldNode('0.9');
    const { port } = await bed.listen(b.play);
    const inbound = await b.dial(await bed.start(nodeA, { ...patient, self: { clusterId: undefined } }));
    expect(await responseTo(inbound, joinStateRpc.name)).toMatchObject({ type: 'response' });
    sendRequest(inbound, announceRpc.name, { peer: '127.0.0.1:65536' });
    sendRequest(inbound, announceRpc.name, { peer: `127.0.0.1:${port}` });
    sendRequest(inbound, 'join.admit');
    await until('the approval', () => received().includes('join.admit'));
    expect(b.probes).toHaveLength(1);
  });

  test('that cannot be probed learns that its requests had no effect, and is accepted later', async () => {
    const b = new OldNode('0.9');
    b.respondsToProbes = false;
    const [a] = await bed.startTowards(b.play, { config: { ...patient.config, handshakeTimeoutMs: 200 } });
    const inbound = await b.dial(a);
    const failure = await responseTo(inbound, 'forward');
    expect(failure?.type === 'failure' && remoteFailureKind(failure.reason)).toBe('not_serving');
    await until('a second probe', () => b.probes.length > 1);
    expect([received(), a.connected(nodeB), a.isTooOld?.(nodeB)]).toEqual([[], false, false]);
    b.respondsToProbes = true;
    await until('the link', () => a.linked(nodeB));
    expect(await responseTo(inbound, 'forward')).toMatchObject({ type: 'response' });
  });
});

test('a verdict holds for one process, so a node is judged again after each restart', async () => {
  const b = new OldNode('0.9');
  const [a] = await bed.startTowards(b.play, patient);
  await until('0.9 is up', () => a.connected(nodeB));

  b.respondsToProbes = false;
  b.restart('0.8');
  await sendWork(await b.dial(a));
  expect(received()).toEqual([]);
  await until('the second probe', () => b.probes.length > 1);
  b.respondsToProbes = true;
  for (const probe of b.probes.slice(1)) b.respond(probe);
  await until('0.8 is refused', () => a.isTooOld?.(nodeB) === true);
  expect(bed.witnessA.peerEvents).toEqual(['b up', 'b down']);

  b.restart('0.9');
  await until('0.9 is up again', () => a.connected(nodeB));
  expect(a.isTooOld?.(nodeB)).toBe(false);
});
