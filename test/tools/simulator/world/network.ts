/**
 * The simulated network. As with the real transport, each ordered pair of nodes has its own connection. The dialer
 * sends messages and requests, responses return on the same connection, and both ends first check the other's `Hello`.
 * Frames may be lost, delayed, reordered or duplicated. A blocked link carries nothing, and each end notices that
 * either at once or after a timeout.
 */
import type { TransportConfig } from '../../../../src/config/config.ts';
import type { NodeTransport, TransportBinding } from '../../../../src/server/node/parts.ts';
import type { Clock } from '../../../../src/base/clock.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import type { PeerLane } from '../../../../src/core/ports/transport.ts';
import { Attachment } from './network-attachment.ts';
import type { Random } from '../random.ts';
import type { SimScheduler } from './scheduler.ts';
import type { SimTrace } from '../trace.ts';

/** The behavior of a link, drawn for each frame. Chances are between 0 and 1. */
export interface LinkQuality {
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  /** A straggler is delayed by up to `stragglerMs`, so that later frames overtake it. */
  readonly stragglerChance: number;
  readonly stragglerMs: number;
  readonly lossChance: number;
  readonly duplicateChance: number;
}

export const reliableLink = { stragglerChance: 0, stragglerMs: 0, lossChance: 0, duplicateChance: 0 } as const;

/** Without lost and late messages no step needs a retry, so a check's bound can be tight. Slow links save events. */
export const steadyLinks: LinkQuality = {
  delayMsMin: 15,
  delayMsMax: 15,
  stragglerChance: 0,
  stragglerMs: 0,
  lossChance: 0,
  duplicateChance: 0,
};

export interface NetworkOptions {
  readonly scheduler: SimScheduler;
  /** Returns a named random stream. Dialing and each lane have their own. */
  readonly random: (stream: string) => Random;
  readonly trace: SimTrace;
  readonly config: TransportConfig;
  readonly quality: LinkQuality;
  /** Added to the delay of every frame between two nodes. Default: none. */
  readonly distanceMs?: (from: NodeId, to: NodeId) => number;
  /** How long the sender is still busy before a frame leaves. Default: no time. */
  readonly busyMs?: (from: NodeId) => number;
  /** Encodes and decodes every message as on TCP. This is slower, but finds fields that the codec loses. */
  readonly encoded: boolean;
}

/** One start of a node on the network. */
export interface Endpoint {
  readonly nodeId: NodeId;
  /** Small and distinct, for the trace. */
  readonly number: number;
  readonly binding: TransportBinding;
  readonly clock: Clock;
  /** Runs an incoming event: at once, after a pause, or never if this start has ended. */
  readonly deliver: (event: () => void) => void;
}

interface FrameRoute {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly lane: PeerLane;
  /** Neither lost nor duplicated. */
  readonly reliable: boolean;
}

export class Network {
  readonly options: NetworkOptions;
  readonly #frames: Readonly<Record<PeerLane, Random>>;
  readonly #dials: Random;
  readonly #endpoints = new Map<NodeId, Attachment>();
  readonly #blocked = new Set<string>();
  readonly #blockedDials = new Set<string>();
  readonly #frozen = new Set<NodeId>();
  readonly #clogs = new Map<string, number>();
  /** It applies to the frames that are sent from now on. */
  quality: LinkQuality;
  /** The largest delay that any clog has added so far. */
  longestClogMs = 0;
  counts = { frames: 0, messages: 0, lost: 0, duplicated: 0 };

  constructor(options: NetworkOptions) {
    this.options = options;
    this.quality = options.quality;
    const { random } = options;
    this.#frames = { main: random('network'), bulk: random('network bulk') };
    this.#dials = random('network dials');
  }

  attach(endpoint: Endpoint): NodeTransport {
    const attachment = new Attachment(this, endpoint);
    this.#endpoints.set(endpoint.nodeId, attachment);
    return attachment.transport();
  }

  /** The process is gone, so its peers' connections break. Frames that it has already sent still arrive. */
  detach(nodeId: NodeId): void {
    const gone = this.#endpoints.get(nodeId);
    if (gone === undefined) return;
    this.#endpoints.delete(nodeId);
    gone.end('the process is gone');
    for (const other of this.#endpoints.values()) other.lose(nodeId, 'the process is gone');
  }

  /** A graceful exit. Does nothing if this start has already ended, because a later one may have replaced it. */
  leave(attachment: Attachment): void {
    const { nodeId } = attachment.endpoint;
    if (this.#endpoints.get(nodeId) === attachment) this.detach(nodeId);
  }

  reconnectTo(nodeId: NodeId): void {
    for (const other of this.#endpoints.values()) other.redial(nodeId);
  }

  /** Breaks the connections to `listener` from the nodes that it now refuses. */
  dropExcluded(listener: Attachment): void {
    const { nodeId, binding } = listener.endpoint;
    for (const other of this.#endpoints.values()) {
      if (binding.exclusions?.ofNode(other.hello(nodeId)) !== undefined) other.lose(nodeId, 'closed by the peer');
    }
  }

  attachment(nodeId: NodeId): Attachment | undefined {
    return this.#endpoints.get(nodeId);
  }

  /**
   * Blocks one direction. The ends in `notified` notice at once, as if they had received a reset, and the others time
   * out. If only one end has noticed, the connection is half open.
   */
  block(from: NodeId, to: NodeId, notified: ReadonlySet<NodeId>): void {
    this.#blocked.add(`${from}>${to}`);
    const breakConnection = (owner: NodeId, peer: NodeId): void => {
      const noticed = (): void => {
        if (this.isBlocked(from, to)) this.#endpoints.get(owner)?.lose(peer, 'the link is dead');
      };
      if (notified.has(owner)) noticed();
      else this.options.scheduler.after(this.options.config.silenceTimeoutMs, noticed);
    };
    breakConnection(from, to);
    breakConnection(to, from);
  }

  unblock(from: NodeId, to: NodeId): void {
    this.#blocked.delete(`${from}>${to}`);
  }

  /** Resets the connection that `from` has dialed to `to`, and lets no new one succeed. The other one keeps working. */
  blockDials(from: NodeId, to: NodeId): void {
    this.#blockedDials.add(`${from}>${to}`);
    this.#endpoints.get(from)?.lose(to, 'ECONNRESET');
  }

  mayDial(from: NodeId, to: NodeId): boolean {
    return !this.#blockedDials.has(`${from}>${to}`);
  }

  isBlocked(from: NodeId, to: NodeId): boolean {
    return this.#frozen.has(from) || this.#frozen.has(to) || this.#blocked.has(`${from}>${to}`);
  }

  /** The process has been paused so long that its peers time out. Its connections break, and no new ones succeed. */
  freeze(nodeId: NodeId): void {
    this.#frozen.add(nodeId);
    for (const other of this.#endpoints.values()) {
      if (other.endpoint.nodeId === nodeId) continue;
      other.lose(nodeId, 'silent');
      this.#endpoints.get(nodeId)?.lose(other.endpoint.nodeId, 'closed by the peer');
    }
  }

  thaw(nodeId: NodeId): void {
    this.#frozen.delete(nodeId);
  }

  /** Adds a delay to every frame on this link. 0 removes it. */
  clog(from: NodeId, to: NodeId, extraMs: number): void {
    this.longestClogMs = Math.max(this.longestClogMs, extraMs);
    if (extraMs === 0) this.#clogs.delete(`${from}>${to}`);
    else this.#clogs.set(`${from}>${to}`, extraMs);
  }

  heal(): void {
    this.#blocked.clear();
    this.#blockedDials.clear();
    this.#clogs.clear();
  }

  /** The time until a dialer that has just lost its connection learns the result of reconnecting. */
  roundTripMs(from: NodeId, to: NodeId): number {
    const { delayMsMin, delayMsMax } = this.quality;
    const oneWay = (link: string): number => this.#dials.between(delayMsMin, delayMsMax) + (this.#clogs.get(link) ?? 0);
    return oneWay(`${from}>${to}`) + oneWay(`${to}>${from}`) + 2 * this.#distanceMs(from, to);
  }

  /** The delay of what is sent now, beyond that of `quality`. */
  addedDelayMs(from: NodeId, to: NodeId): number {
    return this.#distanceMs(from, to) + (this.options.busyMs?.(from) ?? 0) + (this.#clogs.get(`${from}>${to}`) ?? 0);
  }

  /** What the real transport would measure with its pings. */
  leastRoundTripMs(from: NodeId, to: NodeId): number {
    return 2 * (this.quality.delayMsMin + this.#distanceMs(from, to));
  }

  #distanceMs(from: NodeId, to: NodeId): number {
    return this.options.distanceMs?.(from, to) ?? 0;
  }

  redialDelayMs(): number {
    const { reconnectDelayMsMin, reconnectDelayMsMax } = this.options.config;
    return this.#dials.magnitude(reconnectDelayMsMin, reconnectDelayMsMax / 4);
  }

  /** Sends one frame. `arrive` runs after a delay, twice if the frame is duplicated, or never if it is lost. */
  carry({ from, to, lane, reliable }: FrameRoute, arrive: () => void): void {
    const { quality } = this;
    const { scheduler } = this.options;
    const random = this.#frames[lane];
    this.counts.frames += 1;
    if (!reliable && random.chance(quality.lossChance)) {
      this.counts.lost += 1;
      return;
    }
    const copies = !reliable && random.chance(quality.duplicateChance) ? 2 : 1;
    this.counts.duplicated += copies - 1;
    for (let copy = 0; copy < copies; copy += 1) {
      const straggles = random.chance(quality.stragglerChance);
      const delayMs =
        random.between(quality.delayMsMin, quality.delayMsMax) +
        this.#distanceMs(from, to) +
        (this.options.busyMs?.(from) ?? 0) +
        (straggles ? random.between(0, quality.stragglerMs) : 0) +
        (this.#clogs.get(`${from}>${to}`) ?? 0);
      scheduler.after(delayMs, () => {
        if (!this.isBlocked(from, to)) arrive();
      });
    }
  }
}
