/**
 * Counts a node's watch streams, and decides which of them to ask to move. Streams gather on the nodes that a rolling
 * restart takes first, and an added node has none.
 *
 * A crowded node asks its peers for their counts every few seconds. For each such survey, each stream picks one peer
 * at random, and is told of it with a probability that grows with the difference (Berenbrink et al., "Distributed
 * selfish load balancing", 2007). A peer thus gains about a sixth of the difference per survey, however many nodes
 * send to it, so that the counts approach each other without passing. The client decides whether the peer is near enough.
 */
import type { Clock } from '../../../base/clock.ts';
import type { NodeId } from '../../../core/ports/ids.ts';

export interface PeerStreams {
  readonly nodeId: NodeId;
  readonly streams: number;
}

export interface WatchBalancePorts {
  readonly nodeId: NodeId;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly random: () => number;
  /** The peers that can take more streams. Never rejects. */
  readonly survey: () => Promise<readonly PeerStreams[]>;
}

export interface CountedStream {
  /** The leader to which the stream should move, if any. */
  readonly leader: () => NodeId | undefined;
  /** A node to which the stream should move, if any. Call it for each bookmark that can name one. */
  readonly quieterNode: () => NodeId | undefined;
  readonly close: () => void;
}

/** With more streams than this, sharing the work among the nodes matters more than the message that a leader saves. */
const uncrowdedStreamsMax = 32;
const surveyIntervalMs = 5000;
/** A difference within this share of a node's streams is left alone, so that moves end. */
const toleratedShare = 0.1;
/** Low enough not to overshoot, although a client may move only after the next survey. */
const movedShare = 1 / 6;
/** However large the difference is, about this many of a node's streams move per survey. */
const movesPerSurveyMax = 64;

export class WatchBalance {
  readonly #ports: WatchBalancePorts;
  #streams = 0;
  #peers: readonly PeerStreams[] = [];
  #surveyAtMs = -Infinity;

  constructor(ports: WatchBalancePorts) {
    this.#ports = ports;
  }

  get streams(): number {
    return this.#streams;
  }

  get isCrowded(): boolean {
    return this.#streams > uncrowdedStreamsMax;
  }

  /** `leaderOfKeys` finds the node that leads the watched keys. */
  open(leaderOfKeys: () => NodeId | undefined): CountedStream {
    this.#streams += 1;
    // A stream waits for the next survey, because its client has just chosen this node.
    let drawnFrom = this.#peers;
    return {
      leader: () => {
        // A crowded node names no leader, because all its watches would try to move there at once.
        const leader = this.isCrowded ? undefined : leaderOfKeys();
        return leader === this.#ports.nodeId ? undefined : leader;
      },
      quieterNode: () => {
        const isDue = this.isCrowded && drawnFrom !== this.#peers;
        drawnFrom = this.#peers;
        if (this.isCrowded) this.#maybeSurvey();
        return isDue ? this.#draw() : undefined;
      },
      close: () => (this.#streams -= 1),
    };
  }

  #draw(): NodeId | undefined {
    const { random } = this.#ports;
    const peer = this.#peers[Math.floor(random() * this.#peers.length)];
    if (peer === undefined) return undefined;
    const difference = this.#streams - peer.streams;
    if (difference <= toleratedShare * this.#streams) return undefined;
    const moves = Math.min(movesPerSurveyMax, movedShare * difference);
    return random() < moves / this.#streams ? peer.nodeId : undefined;
  }

  #maybeSurvey(): void {
    const { clock, survey } = this.#ports;
    if (clock.monotonicMs() < this.#surveyAtMs) return;
    this.#surveyAtMs = clock.monotonicMs() + surveyIntervalMs;
    void survey().then((peers) => (this.#peers = peers));
  }
}
