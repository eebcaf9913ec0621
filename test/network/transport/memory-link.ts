/** One direction between two nodes of the in-memory network: its rule, its connection and its traffic in flight. */
import { asBuffer } from '../../../src/base/bytes.ts';
import type { Clock } from '../../../src/base/clock.ts';
import { errorMessage } from '../../../src/base/errors.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { PeerLane, PeerMessage, TransportHandlers } from '../../../src/core/ports/transport.ts';
import { decodeFrame } from '../../../src/network/transport/frames.ts';
import { FrameInbox } from '../../../src/network/transport/inbox.ts';
import { messageBytes } from '../../../src/network/transport/messages.ts';
import { FrameOutbox } from '../../../src/network/transport/outbox.ts';
import {
  copyOnArrival,
  decodeInPlace,
  decodePayload,
  encodePayload,
  poison,
  type EncodedPayload,
} from '../../../src/network/transport/payloads.ts';
import { encodeRequest, requestFailure, RequestTable } from '../../../src/network/transport/requests.ts';
import { WireReader } from '../../../src/network/transport/wire.ts';

const pageBytes = 4096;

/** How a link treats its traffic. A response returns on the link of its request. */
export interface LinkRule {
  /** `cut`: both ends know that they are disconnected. `black_hole`: connected, but nothing arrives. */
  readonly state: 'open' | 'cut' | 'black_hole';
  /** The time from flush to arrival. Lowering it lets later messages overtake earlier ones. */
  readonly delayMs: number;
  /** The delay on the bulk lane, which never holds up the main lane. */
  readonly bulkDelayMs: number;
  /** Called for each Raft message. */
  readonly drops: (partition: PartitionId, message: PeerMessage) => boolean;
}

export const openLink: LinkRule = { state: 'open', delayMs: 0, bulkDelayMs: 0, drops: () => false };

export interface LinkEnds {
  readonly from: NodeId;
  readonly to: NodeId;
}

export interface LinkHandlers {
  readonly sender: TransportHandlers;
  readonly receiver: TransportHandlers;
}

interface Carried {
  readonly payload: EncodedPayload;
  readonly lane: PeerLane;
}

interface LinkRequest {
  readonly kind: string;
  readonly payload: unknown;
  readonly timeoutMs: number;
  readonly lane: PeerLane;
}

export class Link {
  readonly ends: LinkEnds;
  readonly handlers: LinkHandlers;
  readonly #clock: Clock;
  readonly #outbox = new FrameOutbox(pageBytes);
  readonly #requests: RequestTable;
  #rule: LinkRule = { ...openLink, state: 'cut' };
  #connected = false;
  /** Incremented at each disconnect, which discards everything in flight. */
  #epoch = 0;

  constructor(ends: LinkEnds, handlers: LinkHandlers, clock: Clock) {
    this.ends = ends;
    this.handlers = handlers;
    this.#clock = clock;
    this.#requests = new RequestTable(clock);
  }

  get connected(): boolean {
    return this.#connected;
  }

  setRule(rule: LinkRule): void {
    this.#rule = rule;
    if (rule.state === 'cut' && this.#connected) this.#disconnect({ tellSender: true }, 'the link was cut');
    if (rule.state !== 'cut' && !this.#connected) this.#schedule(() => this.#connect());
  }

  close({ tellSender }: { tellSender: boolean }): void {
    this.#rule = { ...openLink, state: 'cut' };
    this.#disconnect({ tellSender }, 'the node is gone');
  }

  send(partition: PartitionId, message: PeerMessage): void {
    if (!this.#connected || this.#rule.drops(partition, message)) return;
    this.#outbox.addMessage(partition, message, messageBytes(message));
  }

  flush(): void {
    for (const chunk of this.#outbox.take()) this.#schedule(() => this.#deliver(chunk));
  }

  async request({ kind, payload, timeoutMs, lane }: LinkRequest): Promise<unknown> {
    if (!this.#connected) throw requestFailure({ sent: false, reason: `not connected to ${this.ends.to}` });
    const { payload: encoded } = encodeRequest(kind, payload, lane);
    const id = this.#requests.nextId();
    this.#schedule(() => void this.#respond(id, kind, { payload: encoded, lane }), lane);
    const response = this.#requests.add(id, timeoutMs);
    this.#requests.markSent();
    return response;
  }

  async #respond(id: number, kind: string, { payload, lane }: Carried): Promise<void> {
    const epoch = this.#epoch;
    const bytes = copyOnArrival(payload);
    let settle: () => void;
    try {
      const lent = decodeInPlace(new WireReader(bytes, 0));
      const result = await this.handlers.receiver.onRequest(this.ends.from, kind, lent, lane);
      const response = decodePayload(new WireReader(asBuffer(encodePayload(result)), 0));
      settle = () => this.#requests.settle(id, response);
    } catch (error) {
      const reason = errorMessage(error);
      settle = () => this.#requests.refuse(id, reason);
    } finally {
      if (lane === 'bulk') poison(bytes);
    }
    if (epoch === this.#epoch) this.#schedule(settle, lane);
  }

  #deliver(chunk: Buffer): void {
    const inbox = new FrameInbox(chunk.length);
    inbox.push(chunk);
    for (let body = inbox.next(); body !== undefined; body = inbox.next()) {
      const frame = decodeFrame(body);
      if (frame.type !== 'raft') continue;
      for (const { partition, message } of frame.envelopes) {
        this.handlers.receiver.onMessage(this.ends.from, partition, message);
      }
    }
  }

  #connect(): void {
    if (this.#connected || this.#rule.state === 'cut') return;
    this.#connected = true;
    this.handlers.sender.onPeerUp(this.ends.to);
  }

  #disconnect({ tellSender }: { tellSender: boolean }, reason: string): void {
    this.#epoch++;
    this.#outbox.take();
    const wasConnected = this.#connected;
    this.#connected = false;
    this.#requests.failAll(`connection to ${this.ends.to} lost: ${reason}`);
    if (wasConnected && tellSender) this.handlers.sender.onPeerDown(this.ends.to, reason);
  }

  /** Runs `event` after the lane's delay, unless the link disconnects first. */
  #schedule(event: () => void, lane: PeerLane = 'main'): void {
    const epoch = this.#epoch;
    if (this.#connected && this.#rule.state === 'black_hole') return;
    this.#clock.after(lane === 'main' ? this.#rule.delayMs : this.#rule.bulkDelayMs, () => {
      if (epoch === this.#epoch) event();
    });
  }
}
