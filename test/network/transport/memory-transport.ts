/**
 * An in-process network for tests and simulation, with a controllable link for each direction between two nodes.
 * Delivery follows the given clock, which may be virtual. Everything is encoded and decoded as on TCP, so nodes share
 * no memory, and values that cannot be encoded fail here too.
 */
import type { Clock } from '../../../src/base/clock.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Transport, TransportHandlers } from '../../../src/core/ports/transport.ts';
import { Link, openLink, type LinkEnds, type LinkHandlers, type LinkRule } from './memory-link.ts';
import { requestFailure } from '../../../src/network/transport/requests.ts';

export interface MemoryTransport extends Transport {
  /** Simulates a dead process. Peers see it go down, their redials are refused, and its traffic in flight is lost. */
  close(): void;
}

export class MemoryNetwork {
  readonly #clock: Clock;
  readonly #handlers = new Map<NodeId, TransportHandlers>();
  readonly #links = new Map<NodeId, Map<NodeId, Link>>();
  readonly #rules = new Map<string, LinkRule>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Makes the node reachable. An id can join again after its transport was closed. */
  join(nodeId: NodeId, handlers: TransportHandlers): MemoryTransport {
    if (this.#handlers.has(nodeId)) throw new Error(`node ${nodeId} is on the network already`);
    const links = new Map<NodeId, Link>();
    this.#links.set(nodeId, links);
    for (const [other, otherHandlers] of this.#handlers) {
      this.#connect(links, { from: nodeId, to: other }, { sender: handlers, receiver: otherHandlers });
      const back = this.#links.get(other);
      if (back) this.#connect(back, { from: other, to: nodeId }, { sender: otherHandlers, receiver: handlers });
    }
    this.#handlers.set(nodeId, handlers);
    return this.#transport(nodeId, links);
  }

  /** Changes the rule of one direction. Omitted fields keep their values. */
  setLink({ from, to }: LinkEnds, change: Partial<LinkRule>): void {
    const rule = { ...this.#rule({ from, to }), ...change };
    this.#rules.set(JSON.stringify([from, to]), rule);
    this.#links.get(from)?.get(to)?.setRule(rule);
  }

  /** Sets both directions between every two nodes on different sides. */
  partition(sides: readonly (readonly NodeId[])[], state: LinkRule['state'] = 'cut'): void {
    for (const side of sides) {
      for (const other of sides) {
        if (side === other) continue;
        for (const from of side) for (const to of other) this.setLink({ from, to }, { state });
      }
    }
  }

  /** Opens every link, without delay or drops. */
  heal(): void {
    this.#rules.clear();
    for (const links of this.#links.values()) for (const link of links.values()) link.setRule(openLink);
  }

  #connect(links: Map<NodeId, Link>, ends: LinkEnds, handlers: LinkHandlers): void {
    const link = new Link(ends, handlers, this.#clock);
    links.set(ends.to, link);
    link.setRule(this.#rule(ends));
  }

  #transport(nodeId: NodeId, links: Map<NodeId, Link>): MemoryTransport {
    return {
      send: (to, partition, message) => links.get(to)?.send(partition, message),
      flush: () => links.forEach((link) => link.flush()),
      request: (to, kind, payload, timeoutMs, lane = 'main') => {
        const link = links.get(to);
        if (!link) return Promise.reject(requestFailure({ sent: false, reason: `no peer is named ${to}` }));
        return link.request({ kind, payload, timeoutMs, lane });
      },
      connected: (to) => links.get(to)?.connected ?? false,
      linked: (to) => links.get(to)?.connected === true && this.#links.get(to)?.get(nodeId)?.connected === true,
      roundTripMs: (to) => (links.get(to)?.connected === true ? 0 : undefined),
      close: () => this.#leave(nodeId, links),
    };
  }

  #leave(nodeId: NodeId, links: Map<NodeId, Link>): void {
    if (this.#links.get(nodeId) !== links) return;
    this.#handlers.delete(nodeId);
    this.#links.delete(nodeId);
    for (const link of links.values()) link.close({ tellSender: false });
    for (const [, others] of this.#links) {
      const link = others.get(nodeId);
      others.delete(nodeId);
      if (link?.connected) this.#dialAgain(link, others);
      link?.close({ tellSender: true });
    }
    links.clear();
  }

  /** Reports a refused redial, unless either direction is blocked or the node has restarted by then. */
  #dialAgain({ ends: { from, to }, handlers }: Link, links: ReadonlyMap<NodeId, Link>): void {
    const back = { from: to, to: from };
    this.#clock.after(this.#rule({ from, to }).delayMs + this.#rule(back).delayMs, () => {
      const passes = this.#rule({ from, to }).state === 'open' && this.#rule(back).state === 'open';
      if (passes && this.#links.get(from) === links && !this.#handlers.has(to)) handlers.sender.onPeerRefused(to);
    });
  }

  #rule({ from, to }: LinkEnds): LinkRule {
    return this.#rules.get(JSON.stringify([from, to])) ?? openLink;
  }
}
