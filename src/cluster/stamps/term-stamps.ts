/**
 * Confirms the reads of all groups that a node leads with one request to another node.
 *
 * ReadIndex asks a quorum of each group whether its leader still leads. With three voters one follower completes the
 * quorum, and a node that leads many groups asks the same few peers over and over. So each node has a **term stamp**: a
 * number that changes whenever one of its replicas enters a new term, and is never reused. Every HeartbeatResponse
 * carries it, and while it is unchanged, that follower has entered no other term. One response thus confirms the reads
 * of all groups with a follower on that node. If the stamp has changed, each group runs its own round, which also
 * delivers the new stamp.
 *
 * Safety (compare `core/raft/reads.ts`): the commit index is recorded before the request is sent, and the response
 * proves that the follower was still in this leader's term after the read began. The two form a quorum, so no later
 * leader had been elected by then, and none had committed anything. This depends on three rules:
 * - Terms never decrease, and the stamp changes in the same event loop step as the term, before the replica can send a
 *   message in it.
 * - Delayed messages from an earlier process of either node do not count. A stamp includes its node's start count, and
 *   a response echoes the caller's. A leader also forgets the stamps of a node that has restarted.
 * - Responses may be lost or late. A response confirms its own round and earlier ones, never a later one.
 */
import { unreachable } from '../../base/assert.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { NodeMessage, TermStampRequest, TermStampResponse, Transport } from '../../core/ports/transport.ts';

/** The part of `TermStamps` that replicas use. */
export interface TermStampService {
  /** This node's term stamp, never 0. */
  readonly current: number;
  /** A replica of this node has entered a new term or stopped. */
  termEntered(): void;
  /**
   * Asks whether the term stamp of `nodeId` is still `termStamp`. Calls `settle` once, never synchronously, with true
   * if the stamp matched at some time after this call. Returns false without asking if no response can be expected.
   */
  ask(nodeId: NodeId, termStamp: number, settle: (isSame: boolean) => void): boolean;
}

export interface TermStampsOptions {
  /** The node's start counter. */
  readonly startCount: number;
  readonly transport: Pick<Transport, 'send' | 'flush' | 'connected'>;
  /** Reads fall back to their own group's round if no response arrives within this many ticks. */
  readonly responseTicksMax: (nodeId: NodeId) => number;
  /** Requests a `drive`. */
  readonly wake: () => void;
}

interface StampCheck {
  readonly termStamp: number;
  readonly settle: (isSame: boolean) => void;
}

interface StampRound {
  readonly number: number;
  readonly checks: readonly StampCheck[];
  ticks: number;
}

interface PeerStampChecks {
  /** The checks that were added since the last request. */
  unsent: StampCheck[];
  /** Oldest first. */
  rounds: StampRound[];
  /** A request to this peer has timed out, and no response has arrived since. */
  isLate: boolean;
}

/** A stamp has 24 bits for term changes and 29 for the start count: the 53 bits that a number holds exactly. */
const termsPerStart = 2 ** 24;
const startCountsMax = 2 ** 29;
/** These messages are addressed to a node, so their partition is ignored. */
const noPartition = 0 as PartitionId;

export class TermStamps implements TermStampService {
  /** Owned by the drive loop. */
  isWaiting = false;
  readonly #options: TermStampsOptions;
  readonly #peers = new Map<NodeId, PeerStampChecks>();
  #current: number;
  #round = 0;
  #settled: { readonly check: StampCheck; readonly isSame: boolean }[] = [];

  constructor(options: TermStampsOptions) {
    this.#options = options;
    // 0 means no stamp.
    this.#current = (options.startCount % startCountsMax) * termsPerStart + 1;
  }

  get current(): number {
    return this.#current;
  }

  termEntered(): void {
    this.#current += 1;
  }

  ask(nodeId: NodeId, termStamp: number, settle: (isSame: boolean) => void): boolean {
    const peer = this.#peer(nodeId);
    if (peer.isLate || !this.#options.transport.connected(nodeId)) return false;
    peer.unsent.push({ termStamp, settle });
    this.#options.wake();
    return true;
  }

  receive(from: NodeId, message: NodeMessage): void {
    switch (message.type) {
      case 'TermStampRequest':
        return this.#respond(from, message);
      case 'TermStampResponse':
        if (message.startCount === this.#options.startCount) this.#takeResponse(this.#peer(from), message);
        return;
      default:
        return unreachable(message);
    }
  }

  /**
   * Sends one request per peer for this turn's checks, and reports the settled ones. It sends a request even while an
   * earlier one is in flight, so a read never waits for two round trips.
   */
  drive(): void {
    for (const [nodeId, peer] of this.#peers) if (peer.unsent.length > 0) this.#sendRound(nodeId, peer);
    const settled = this.#settled;
    this.#settled = [];
    let count = 0;
    try {
      for (const { check, isSame } of settled) {
        count += 1;
        check.settle(isSame);
      }
    } finally {
      // If a corrupt record ends one replica, the reads of the others must still be served.
      if (count < settled.length) {
        this.#settled = [...settled.slice(count), ...this.#settled];
        this.#options.wake();
      }
    }
  }

  tick(): void {
    for (const [nodeId, peer] of this.#peers) {
      for (const round of peer.rounds) round.ticks += 1;
      if ((peer.rounds[0]?.ticks ?? 0) > this.#options.responseTicksMax(nodeId)) {
        peer.isLate = true;
        this.#giveUp(peer);
      }
      // Keep probing, to notice when the peer is back.
      if (peer.isLate) this.#sendRound(nodeId, peer);
    }
  }

  /** The connection to the peer was made or lost, so the messages in flight may be lost. */
  peerChanged(nodeId: NodeId): void {
    const peer = this.#peer(nodeId);
    peer.isLate = false;
    this.#giveUp(peer);
  }

  /** Fails all outstanding checks. */
  stop(): void {
    for (const peer of this.#peers.values()) this.#giveUp(peer);
    const settled = this.#settled;
    this.#settled = [];
    for (const { check } of settled) check.settle(false);
  }

  #peer(nodeId: NodeId): PeerStampChecks {
    let peer = this.#peers.get(nodeId);
    if (peer === undefined) this.#peers.set(nodeId, (peer = { unsent: [], rounds: [], isLate: false }));
    return peer;
  }

  /** Responds at once. A whole turn of the peer's reads is waiting, and this node's next turn may be far off. */
  #respond(from: NodeId, { startCount, round }: TermStampRequest): void {
    const { transport } = this.#options;
    transport.send(from, noPartition, { type: 'TermStampResponse', startCount, round, termStamp: this.#current });
    transport.flush();
  }

  #sendRound(nodeId: NodeId, peer: PeerStampChecks): void {
    this.#round += 1;
    if (peer.unsent.length > 0) peer.rounds.push({ number: this.#round, checks: peer.unsent, ticks: 0 });
    peer.unsent = [];
    const { transport, startCount } = this.#options;
    transport.send(nodeId, noPartition, { type: 'TermStampRequest', startCount, round: this.#round });
  }

  #takeResponse(peer: PeerStampChecks, { round, termStamp }: TermStampResponse): void {
    peer.isLate = false;
    let count = 0;
    for (const { number, checks } of peer.rounds) {
      if (number > round) break;
      count += 1;
      for (const check of checks) this.#settled.push({ check, isSame: check.termStamp === termStamp });
    }
    if (count === 0) return;
    peer.rounds.splice(0, count);
    this.#options.wake();
  }

  #giveUp(peer: PeerStampChecks): void {
    const checks = [...peer.rounds.flatMap((round) => round.checks), ...peer.unsent];
    peer.rounds = [];
    peer.unsent = [];
    if (checks.length === 0) return;
    for (const check of checks) this.#settled.push({ check, isSame: false });
    this.#options.wake();
  }
}
