/** Shared fixtures for transport tests: short timeouts, the real clock, and nodes that record their input. */
import { defaults, type TransportConfig } from '../../../src/config/config.ts';
import type { LogIndex, Message, ReplicaId, Term } from '../../../src/core/raft/types.ts';
import type { Clock } from '../../../src/base/clock.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { Hello, PeerLane, TransportHandlers } from '../../../src/core/ports/transport.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import {
  startTransport,
  type TcpTransport,
  type TransportOptions,
} from '../../../src/network/transport/tcp-transport.ts';

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};

export const quickConfig: TransportConfig = {
  ...defaults.transport,
  pingIntervalMs: 20,
  silenceTimeoutMs: 200,
  reconnectDelayMsMin: 2,
  reconnectDelayMsMax: 20,
};

export const nodeA = 'a' as NodeId;
export const nodeB = 'b' as NodeId;
export const nodeC = 'c' as NodeId;
export const clusterId = '0123456789abcdef0123456789abcdef';
export const otherClusterId = 'ffffffffffffffffffffffffffffffff';
export const nonce = '11112222333344445555666677778888';
export const group = 7 as PartitionId;

/** A heartbeat identified by its round. */
export function heartbeat(readRound: number): Message {
  return {
    type: 'Heartbeat',
    from: 1 as ReplicaId,
    to: 2 as ReplicaId,
    term: 3 as Term,
    leaderCommit: 4 as LogIndex,
    readRound,
    logTime: 5,
    freshIndex: 3 as LogIndex,
    freshTime: 4,
    quiesce: false,
  };
}

export function append(index: number, bodies: readonly Uint8Array[]): Message {
  const term = 3 as Term;
  const entries = bodies.map((body, i) => ({ index: (index + i) as LogIndex, term, kind: 1 as const, body }));
  return {
    type: 'AppendEntriesRequest',
    from: 1 as ReplicaId,
    to: 2 as ReplicaId,
    term,
    prevLogIndex: (index - 1) as LogIndex,
    prevLogTerm: term,
    entries,
    leaderCommit: 0 as LogIndex,
  };
}

/** Handlers that record their calls in order. */
export class Witness implements TransportHandlers {
  readonly messages: { from: NodeId; partition: PartitionId; message: Message }[] = [];
  readonly peerEvents: string[] = [];
  /** The peers reported as refusing connections. */
  readonly refused: NodeId[] = [];
  readonly inboundChanges: NodeId[] = [];
  readonly notices: string[] = [];
  /** Both as `PEER CLUSTER`. */
  readonly members: string[] = [];
  readonly otherClusters: string[] = [];
  readonly requests: { from: NodeId; kind: string; payload: unknown; lane: PeerLane }[] = [];
  answer: (kind: string, payload: unknown) => Promise<unknown> = (_, payload) => Promise.resolve(payload);

  onMessage(from: NodeId, partition: PartitionId, message: Message): void {
    this.messages.push({ from, partition, message });
  }

  onRequest(from: NodeId, kind: string, payload: unknown, lane: PeerLane): Promise<unknown> {
    this.requests.push({ from, kind, payload, lane });
    return this.answer(kind, payload);
  }

  onPeerUp(peer: NodeId): void {
    this.peerEvents.push(`${peer} up`);
  }

  onPeerDown(peer: NodeId): void {
    this.peerEvents.push(`${peer} down`);
  }

  onInboundChanged(peer: NodeId): void {
    this.inboundChanges.push(peer);
  }

  onDismissed(_peer: NodeId, notice: string): void {
    this.notices.push(notice);
  }

  onMemberDialed(peer: NodeId, theirs: string): void {
    this.members.push(`${peer} ${theirs}`);
  }

  onOtherCluster(peer: NodeId, theirs: string): void {
    this.otherClusters.push(`${peer} ${theirs}`);
  }

  onProbe(from: NodeId, kind: string, payload: unknown): Promise<unknown> {
    return this.answer(kind, { from, payload });
  }

  onPeerRefused(peer: NodeId): void {
    this.refused.push(peer);
  }

  rounds(): number[] {
    return this.messages.map(({ message }) => (message.type === 'Heartbeat' ? message.readRound : -1));
  }
}

/** Resolves as soon as `condition` holds; fails with `what` after 30 s. */
export async function until(what: string, condition: () => boolean): Promise<void> {
  const giveUpAt = performance.now() + 30_000;
  while (!condition()) {
    if (performance.now() > giveUpAt) throw new Error(`timed out waiting for: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}

export type NodeChanges = Partial<Omit<TransportOptions, 'self'>> & {
  readonly self?: Partial<TransportOptions['self']>;
};

export function startNode(
  nodeId: NodeId,
  handlers: TransportHandlers,
  { self, ...others }: NodeChanges = {},
): Promise<TcpTransport> {
  return startTransport({
    listen: { host: '127.0.0.1', port: 0 },
    config: quickConfig,
    handlers,
    verifyHello: () => undefined,
    clock: systemClock,
    random: Math.random,
    logger: silentLogger,
    ...others,
    self: { nodeId, featureLevel: 1, startCount: 1, nonce, clusterId, ...self },
  });
}

export function addressOf(nodeId: NodeId, { port }: { readonly port: number }) {
  return { nodeId, host: '127.0.0.1', port };
}

export function helloFrom(nodeId: NodeId, to: NodeId, changes: Partial<Hello> = {}): Hello {
  return { lane: 'main', featureLevel: 1, clusterId, nodeId, to, startCount: 1, nonce, ...changes };
}
