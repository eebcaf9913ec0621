/**
 * Gets of all groups that a node leads, confirmed by one question to another node.
 *
 * ReadIndex asks a quorum of each group whether its leader still leads. Of three voters one other makes the quorum, and nodes that lead many groups ask
 * the same few nodes over and over. So a node has a **term stamp**: a number that changes whenever one of its replicas enters a new term, and is never used
 * again. With each HeartbeatResponse a follower's node says its stamp, and while that is the same, that follower has entered no other term. One answer then
 * confirms the reads of all groups that have a follower there; where it has changed, each group asks for itself, and hears the new stamp with the answers.
 *
 * Safety, in the words of `core/raft/reads.ts`: the commit index is noted first, then the node is asked, and its answer says that the follower was in this
 * leader's term after the read began. So no voter of that follower's kind had helped to elect a later leader before, and none had committed anything.
 * It rests on three things:
 * - Terms never fall, and the stamp changes in the same step of the event loop in which a replica enters one, before anything can be said of it.
 * - What is late from an earlier start of either node means nothing: a stamp has the incarnation in it, and an answer names the start that had asked. Besides, a
 *   leader forgets the stamps of a node that was started anew.
 * - Answers may be lost or late, and then an answer to a later round speaks for those before it. None speaks for a later one.
 */
import { unreachable } from '../../../base/assert.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { NodeMessage, TermStampRequest, TermStampResponse, Transport } from '../../../core/ports/transport.ts';
import type { Driven, SharedConfirmations } from '../../../cluster/replica/options.ts';

export interface TermStampsOptions {
  /** Of this start of the node: higher than all before. */
  readonly incarnation: number;
  readonly transport: Pick<Transport, 'send' | 'flush' | 'connected'>;
  /** So many ticks after a question its reads are confirmed otherwise. */
  readonly answerTicksMax: number;
  /** Asks for a `drive`. */
  readonly wake: () => void;
}

interface Ask {
  readonly termStamp: number;
  readonly settle: (isSame: boolean) => void;
}

interface Round {
  readonly number: number;
  readonly asks: readonly Ask[];
  ticks: number;
}

interface Peer {
  /** Since the last question. */
  gathered: Ask[];
  /** Oldest first. */
  rounds: Round[];
  /** It has left a question without an answer for too long, and answered none since. */
  isLate: boolean;
}

/** So many terms may be entered in one start of a node, and so many starts are told apart: together what a number holds exactly, 53 bits. */
const termsPerStart = 2 ** 24;
const startsToldApart = 2 ** 29;
/** A question to a node is no partition's: nobody looks at the number. */
const noPartition = 0 as PartitionId;

export class TermStamps implements SharedConfirmations, Driven {
  /** See `Driven`. */
  isWaiting = false;
  readonly #options: TermStampsOptions;
  readonly #peers = new Map<NodeId, Peer>();
  #current: number;
  #round = 0;
  #settled: { readonly ask: Ask; readonly isSame: boolean }[] = [];

  constructor(options: TermStampsOptions) {
    this.#options = options;
    // 0 is no stamp.
    this.#current = (options.incarnation % startsToldApart) * termsPerStart + 1;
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
    peer.gathered.push({ termStamp, settle });
    this.#options.wake();
    return true;
  }

  receive(from: NodeId, message: NodeMessage): void {
    switch (message.type) {
      case 'TermStampRequest':
        return this.#answer(from, message);
      case 'TermStampResponse':
        if (message.incarnation === this.#options.incarnation) this.#answered(this.#peer(from), message);
        return;
      default:
        return unreachable(message);
    }
  }

  /** Asks, and hands over what was confirmed, once for all that came in this turn. */
  drive(): void {
    for (const [nodeId, peer] of this.#peers) if (peer.gathered.length > 0) this.#sendRound(nodeId, peer);
    const settled = this.#settled;
    this.#settled = [];
    let count = 0;
    try {
      for (const { ask, isSame } of settled) {
        count += 1;
        ask.settle(isSame);
      }
    } finally {
      // A damaged record ends one replica: the reads of all others are still answered.
      if (count < settled.length) {
        this.#settled = [...settled.slice(count), ...this.#settled];
        this.#options.wake();
      }
    }
  }

  tick(): void {
    for (const [nodeId, peer] of this.#peers) {
      for (const round of peer.rounds) round.ticks += 1;
      if ((peer.rounds[0]?.ticks ?? 0) > this.#options.answerTicksMax) {
        peer.isLate = true;
        this.#giveUp(peer);
      }
      // Asked on, it shows when it is back.
      if (peer.isLate) this.#sendRound(nodeId, peer);
    }
  }

  /** The connection to it was made or lost: with it what was on its way. */
  peerChanged(nodeId: NodeId): void {
    const peer = this.#peer(nodeId);
    peer.isLate = false;
    this.#giveUp(peer);
  }

  /** Nobody is asked any more. */
  stop(): void {
    for (const peer of this.#peers.values()) this.#giveUp(peer);
    const settled = this.#settled;
    this.#settled = [];
    for (const { ask } of settled) ask.settle(false);
  }

  #peer(nodeId: NodeId): Peer {
    let peer = this.#peers.get(nodeId);
    if (peer === undefined) this.#peers.set(nodeId, (peer = { gathered: [], rounds: [], isLate: false }));
    return peer;
  }

  /** At once: all gets of a turn of the other node wait for it, and this one may have many requests to read before its own turn. */
  #answer(from: NodeId, { incarnation, round }: TermStampRequest): void {
    const { transport } = this.#options;
    transport.send(from, noPartition, { type: 'TermStampResponse', incarnation, round, termStamp: this.#current });
    transport.flush();
  }

  #sendRound(nodeId: NodeId, peer: Peer): void {
    this.#round += 1;
    if (peer.gathered.length > 0) peer.rounds.push({ number: this.#round, asks: peer.gathered, ticks: 0 });
    peer.gathered = [];
    const { transport, incarnation } = this.#options;
    transport.send(nodeId, noPartition, { type: 'TermStampRequest', incarnation, round: this.#round });
  }

  #answered(peer: Peer, { round, termStamp }: TermStampResponse): void {
    peer.isLate = false;
    let count = 0;
    for (const { number, asks } of peer.rounds) {
      if (number > round) break;
      count += 1;
      for (const ask of asks) this.#settled.push({ ask, isSame: ask.termStamp === termStamp });
    }
    if (count === 0) return;
    peer.rounds.splice(0, count);
    this.#options.wake();
  }

  #giveUp(peer: Peer): void {
    const asks = [...peer.rounds.flatMap((round) => round.asks), ...peer.gathered];
    peer.rounds = [];
    peer.gathered = [];
    if (asks.length === 0) return;
    for (const ask of asks) this.#settled.push({ ask, isSame: false });
    this.#options.wake();
  }
}
