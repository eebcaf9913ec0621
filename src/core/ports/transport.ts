/** The network between nodes. The TCP, in-memory and simulated transports pass the same contract suite. */
import type { Message } from '../raft/types.ts';
import type { NodeId, PartitionId } from './ids.ts';

/**
 * A node has two connections to a peer: main, always kept up, for Raft's messages and short requests; bulk, made when it
 * is needed and only in a formed cluster, for requests so large that heartbeats must not queue behind them.
 */
export type Lane = 'main' | 'bulk';

/** One node's question to another for all its replicas together: see `server/node/groups/term-stamps.ts`. The partition it is sent with means nothing. */
export interface TermStampRequest {
  readonly type: 'TermStampRequest';
  /** The caller's start counter. Its rounds are numbered separately in each start. */
  readonly incarnation: number;
  readonly round: number;
}

/** Repeats what the request said. */
export interface TermStampResponse extends Omit<TermStampRequest, 'type'> {
  readonly type: 'TermStampResponse';
  readonly termStamp: number;
}

export type NodeMessage = TermStampRequest | TermStampResponse;

export type PeerMessage = Message | NodeMessage;

/** Frames to other nodes. `send` neither blocks nor throws: what can't be queued is dropped, and Raft repairs. */
export interface Transport {
  /** Queues; all messages of a loop turn to one peer leave in one write at `flush`. */
  send(to: NodeId, partition: PartitionId, message: PeerMessage): void;
  flush(): void;
  /**
   * One question, one answer, for what is not Raft (forwarding, formation, status). `payload` is any value msgpack
   * carries. Fails with a `RequestFailure`; `sent: false` means that not one byte left, so nothing can have happened.
   * `lane` is main when left out. What is sent on one lane neither waits for the other nor keeps an order with it.
   *
   * Safety: on the bulk lane a byte string that ends the payload (it is one, or its last property is) is not copied. It must stay as
   * it is until the request is fulfilled, and for ever when it is rejected: nobody knows then whether it is still being sent.
   */
  request(to: NodeId, kind: string, payload: unknown, timeoutMs: number, lane?: Lane): Promise<unknown>;
  /** Peers whose main lane is established now. */
  connected(to: NodeId): boolean;
}

export interface TransportHandlers {
  /** Called in arrival order; must not throw. */
  onMessage(from: NodeId, partition: PartitionId, message: PeerMessage): void;
  /**
   * Safety: byte strings in a payload that came on the bulk lane lie in memory that serves again once the promise has settled. What is
   * to be kept of them is copied.
   */
  onRequest(from: NodeId, kind: string, payload: unknown, lane: Lane): Promise<unknown>;
  onPeerUp(peer: NodeId): void;
  /** The main lane to the peer was lost. The loss of a bulk lane is told to nobody but those whose requests it fails. */
  onPeerDown(peer: NodeId, reason: string): void;
  /**
   * After `onPeerDown`, at most once for each: the main lane was dialed again (at once, unless it had been up only for a
   * moment) and refused, because nobody listens at the peer's address. Its process is gone. Only ever a hint.
   */
  onPeerRefused(peer: NodeId): void;
  /** An attempt to dial the main lane failed. If the peer refused the handshake, `reason` contains what it said. */
  onDialFailed?(peer: NodeId, reason: string): void;
}

/** The peers that a node refuses. Each function returns the reason, or undefined. The result may change at any time. */
export interface Exclusions {
  ofNode(hello: Pick<Hello, 'nodeId' | 'clusterId'>): string | undefined;
  /** `serial` is in the form of `canonicalSerial`. */
  ofCertificate(serial: string): string | undefined;
}

/** Why a `Transport.request` has no answer. */
export interface RequestFailure {
  readonly type: 'request_failure';
  /** False: certainly never sent. True: it may have been acted upon. */
  readonly sent: boolean;
  readonly reason: string;
}

/** What both ends of a peer connection say first. */
export interface Hello {
  /** What the connection is for; the answer names the same. */
  readonly lane: Lane;
  /** The highest feature level that the sender's build supports. */
  readonly featureLevel: number;
  /** 32 hex digits; undefined while the sender is not formed. */
  readonly clusterId: string | undefined;
  readonly nodeId: NodeId;
  /** Whom the sender means to talk to; a listener with another name refuses. */
  readonly to: NodeId;
  readonly incarnation: number;
  readonly nonce: string;
}
