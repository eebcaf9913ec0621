/** A simulated connection from one start of a node to one peer. */
import { errorMessage } from '../../../../src/base/errors.ts';
import { asBuffer } from '../../../../src/base/bytes.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { PeerLane, PeerMessage } from '../../../../src/core/ports/transport.ts';
import { decodeFrame } from '../../../../src/network/transport/frames.ts';
import { FrameInbox } from '../../../../src/network/transport/inbox.ts';
import { messageBytes } from '../../../../src/network/transport/messages.ts';
import { FrameOutbox } from '../../../../src/network/transport/outbox.ts';
import {
  copyOnArrival,
  decodeInPlace,
  decodePayload,
  encodePayload,
  poison,
  type EncodedPayload,
} from '../../../../src/network/transport/payloads.ts';
import { encodeRequest, requestFailure, RequestTable } from '../../../../src/network/transport/requests.ts';
import { WireReader } from '../../../../src/network/transport/wire.ts';
import type { Attachment } from './network-attachment.ts';
import type { Network } from './network.ts';
import { describeMessage } from '../trace.ts';

interface Envelope {
  readonly partition: PartitionId;
  readonly message: PeerMessage;
}

interface LinkRequest {
  readonly kind: string;
  readonly payload: unknown;
  readonly timeoutMs: number;
  readonly lane: PeerLane;
}

interface ArrivedRequest {
  readonly id: number;
  readonly kind: string;
  readonly payload: EncodedPayload;
  readonly epoch: number;
  readonly lane: PeerLane;
}

export class Link {
  readonly #network: Network;
  readonly #owner: Attachment;
  readonly #to: NodeId;
  readonly #requests: RequestTable;
  #queue: Envelope[] = [];
  #peer: Attachment | undefined;
  #carriesRaft = false;
  #dialing = false;
  #closed = false;
  /** An established connection was lost, and the immediate reconnect has not finished yet. */
  #reconnecting = false;
  /** Increases with each disconnect, so that responses on an earlier connection are ignored. */
  #epoch = 0;

  constructor(network: Network, owner: Attachment, to: NodeId) {
    this.#network = network;
    this.#owner = owner;
    this.#to = to;
    this.#requests = new RequestTable(owner.endpoint.clock);
  }

  get connected(): boolean {
    return this.#peer !== undefined;
  }

  get carriesRaft(): boolean {
    return this.connected && this.#carriesRaft;
  }

  dial(): void {
    if (this.#dialing || this.#peer !== undefined || this.#closed || !this.#owner.isOpen()) return;
    this.#dialing = true;
    const delayMs = this.#reconnecting
      ? this.#network.roundTripMs(this.#owner.endpoint.nodeId, this.#to)
      : this.#network.redialDelayMs();
    this.#network.options.scheduler.after(delayMs, () =>
      this.#owner.endpoint.deliver(() => {
        this.#dialing = false;
        const afterLoss = this.#reconnecting;
        this.#reconnecting = false;
        this.#handshake();
        if (this.#peer !== undefined) return;
        if (afterLoss) this.#reportIfRefused();
        this.dial();
      }),
    );
  }

  /** Reports a refused connection only if no process listens, not if the link is blocked or the handshake fails. */
  #reportIfRefused(): void {
    const { nodeId, binding } = this.#owner.endpoint;
    if (!this.#owner.isOpen() || this.isBlocked() || this.#network.attachment(this.#to) !== undefined) return;
    this.#network.options.trace.note(() => `${nodeId} finds nobody at the address of ${this.#to}`);
    binding.handlers.onPeerRefused(this.#to);
  }

  isBlocked(): boolean {
    const { nodeId } = this.#owner.endpoint;
    return this.#network.isBlocked(nodeId, this.#to) || this.#network.isBlocked(this.#to, nodeId);
  }

  #handshake(): void {
    const { nodeId } = this.#owner.endpoint;
    const peer = this.#network.attachment(this.#to);
    if (peer === undefined || this.#closed || !this.#owner.isOpen() || !peer.isOpen()) return;
    if (this.isBlocked() || !this.#network.mayDial(nodeId, this.#to)) return;
    const excluded = peer.endpoint.binding.exclusions?.ofNode(this.#owner.hello(this.#to));
    if (excluded !== undefined) return this.#owner.endpoint.binding.handlers.onDialFailed?.(this.#to, excluded);
    if (!peer.accepts(this.#owner.hello(this.#to)) || !this.#owner.accepts(peer.hello(nodeId))) return;
    this.#peer = peer;
    this.#carriesRaft = this.#owner.clusterId !== undefined && peer.clusterId !== undefined;
    const { clusterId } = this.#owner;
    if (clusterId !== undefined && peer.clusterId === undefined) {
      peer.endpoint.deliver(() => peer.endpoint.binding.handlers.onMemberDialed?.(nodeId, clusterId));
    }
    this.#owner.endpoint.binding.handlers.onPeerUp(this.#to);
    this.#tellListener();
  }

  /** The other end learns that this connection was made or is about to end, unless the link is blocked. */
  #tellListener(): void {
    const peer = this.#peer;
    if (peer === undefined || !this.#carriesRaft) return;
    const { nodeId } = this.#owner.endpoint;
    this.#network.options.scheduler.after(0, () => {
      if (!peer.isOpen() || this.isBlocked()) return;
      peer.endpoint.deliver(() => peer.endpoint.binding.handlers.onInboundChanged?.(nodeId));
    });
  }

  redial(): void {
    this.#disconnect('the cluster id became known');
    this.dial();
  }

  lose(reason: string): void {
    if (this.connected) this.#reconnecting = true;
    this.#disconnect(reason);
    this.dial();
  }

  /** The owner's process has ended or dropped this peer, so `onPeerDown` is not called. */
  end(reason: string): void {
    this.#tellListener();
    this.#closed = true;
    this.#epoch += 1;
    this.#queue = [];
    this.#peer = undefined;
    this.#failRequests(reason);
  }

  #disconnect(reason: string): void {
    this.#tellListener();
    this.#epoch += 1;
    this.#queue = [];
    const wasConnected = this.connected;
    this.#peer = undefined;
    const { deliver, binding } = this.#owner.endpoint;
    deliver(() => {
      this.#failRequests(reason);
      if (wasConnected) binding.handlers.onPeerDown(this.#to, reason);
    });
  }

  #failRequests(reason: string): void {
    this.#network.options.scheduler.maySettlePromises();
    this.#requests.failAll(`connection to ${this.#to} lost: ${reason}`);
  }

  send(partition: PartitionId, message: PeerMessage): void {
    if (this.#peer === undefined || !this.#carriesRaft) return;
    this.#queue.push({ partition, message });
  }

  flush(): void {
    if (this.#queue.length === 0) return;
    const queue = this.#queue;
    this.#queue = [];
    const peer = this.#peer;
    if (peer === undefined) return;
    const { endpoint } = this.#owner;
    const { trace, encoded } = this.#network.options;
    const envelopes = encoded ? encodeAndDecode(queue) : queue;
    for (const { partition, message } of queue) {
      trace.message(endpoint.number * 16 + peer.endpoint.number, message);
      trace.note(() => `${endpoint.nodeId} → ${this.#to} p${partition} ${describeMessage(message)}`);
    }
    this.#network.counts.messages += queue.length;
    this.#network.carry({ from: endpoint.nodeId, to: this.#to, lane: 'main', reliable: false }, () => {
      // A message may arrive after its sender has died, but not after its receiver has.
      if (!peer.isOpen()) return;
      peer.endpoint.deliver(() => {
        for (const { partition, message } of envelopes) {
          peer.endpoint.binding.handlers.onMessage(endpoint.nodeId, partition, message);
        }
      });
    });
  }

  async request({ kind, payload, timeoutMs, lane }: LinkRequest): Promise<unknown> {
    const peer = this.#peer;
    if (peer === undefined) throw requestFailure({ sent: false, reason: `not connected to ${this.#to}` });
    if (lane === 'bulk' && !this.#carriesRaft) {
      throw requestFailure({ sent: false, reason: `no formed cluster with ${this.#to} yet` });
    }
    const { payload: encoded } = encodeRequest(kind, payload, lane);
    const id = this.#requests.nextId();
    const response = this.#requests.add(id, timeoutMs);
    this.#requests.markSent();
    const epoch = this.#epoch;
    this.#network.carry({ from: this.#owner.endpoint.nodeId, to: this.#to, lane, reliable: true }, () => {
      if (!peer.isOpen()) return;
      peer.endpoint.deliver(() => {
        this.#network.options.scheduler.maySettlePromises();
        void this.#respond(peer, { id, kind, payload: encoded, epoch, lane });
      });
    });
    return response;
  }

  async #respond(peer: Attachment, request: ArrivedRequest): Promise<void> {
    const { id, kind, payload, epoch, lane } = request;
    const { handlers } = peer.endpoint.binding;
    const bytes = copyOnArrival(payload);
    let settle: () => void;
    try {
      const lent = decodeInPlace(new WireReader(bytes, 0));
      const result = await handlers.onRequest(this.#owner.endpoint.nodeId, kind, lent, lane);
      const response = decodePayload(new WireReader(asBuffer(encodePayload(result)), 0));
      settle = () => this.#requests.settle(id, response);
    } catch (error) {
      const reason = errorMessage(error);
      settle = () => this.#requests.refuse(id, reason);
    } finally {
      if (lane === 'bulk') poison(bytes);
    }
    if (!peer.isOpen()) return;
    this.#network.carry({ from: this.#to, to: this.#owner.endpoint.nodeId, lane, reliable: true }, () =>
      this.#owner.endpoint.deliver(() => {
        if (epoch !== this.#epoch) return;
        this.#network.options.scheduler.maySettlePromises();
        settle();
      }),
    );
  }
}

function encodeAndDecode(envelopes: readonly Envelope[]): readonly Envelope[] {
  const outbox = new FrameOutbox(4096);
  for (const { partition, message } of envelopes) outbox.addMessage(partition, message, messageBytes(message));
  const received: Envelope[] = [];
  for (const chunk of outbox.take()) {
    const inbox = new FrameInbox(chunk.length);
    inbox.push(chunk);
    for (let body = inbox.next(); body !== undefined; body = inbox.next()) {
      const frame = decodeFrame(body);
      if (frame.type === 'raft') received.push(...frame.envelopes);
    }
  }
  return received;
}
