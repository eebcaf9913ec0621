/** One start of a node on the simulated network, and the connections that it dialed. */
import type { NodeTransport } from '../../../../src/server/node/parts.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import type { Hello } from '../../../../src/core/ports/transport.ts';
import { requestFailure } from '../../../../src/network/transport/requests.ts';
import { Link } from './network-link.ts';
import type { Endpoint, Network } from './network.ts';

export class Attachment {
  readonly endpoint: Endpoint;
  readonly #network: Network;
  readonly #links = new Map<NodeId, Link>();
  clusterId: string | undefined;
  #closed = false;

  constructor(network: Network, endpoint: Endpoint) {
    this.#network = network;
    this.endpoint = endpoint;
    this.clusterId = endpoint.binding.self.clusterId;
  }

  transport(): NodeTransport {
    return {
      send: (to, partition, message) => this.#links.get(to)?.send(partition, message),
      flush: () => {
        for (const link of this.#links.values()) link.flush();
      },
      request: (to, kind, payload, timeoutMs, lane = 'main') => {
        const link = this.#links.get(to);
        if (link === undefined) {
          return Promise.reject(requestFailure({ sent: false, reason: `no peer is named ${to}` }));
        }
        return link.request({ kind, payload, timeoutMs, lane });
      },
      connected: (to) => this.#links.get(to)?.connected ?? false,
      linked: (peer) => this.#isLinked(peer),
      outboundOnly: (peer) => this.#links.get(peer)?.carriesRaft === true && !this.#isLinked(peer),
      roundTripMs: (to) =>
        this.#links.get(to)?.connected === true ? this.#network.leastRoundTripMs(this.endpoint.nodeId, to) : undefined,
      setClusterId: (clusterId) => {
        if (this.clusterId === clusterId) return;
        this.clusterId = clusterId;
        for (const link of this.#links.values()) link.redial();
        // Connections that peers opened earlier lack this end's cluster id, so they carry no Raft messages.
        this.#network.reconnectTo(this.endpoint.nodeId);
      },
      setPeers: (peers) => {
        const wanted = new Set(peers.map(({ nodeId }) => nodeId));
        for (const [nodeId, link] of this.#links) {
          if (wanted.has(nodeId)) continue;
          link.end('no longer a peer');
          this.#links.delete(nodeId);
        }
        for (const nodeId of wanted) {
          if (nodeId === this.endpoint.nodeId || this.#links.has(nodeId)) continue;
          const link = new Link(this.#network, this, nodeId);
          this.#links.set(nodeId, link);
          link.dial();
        }
      },
      dropExcluded: () => this.#network.dropExcluded(this),
      dismiss: ({ nodeId }) => this.#dismiss(nodeId),
      close: () => {
        this.#network.leave(this);
        return Promise.resolve();
      },
    };
  }

  hello(to: NodeId): Hello {
    const { nodeId, featureLevel, startCount, nonce } = this.endpoint.binding.self;
    return { lane: 'main', featureLevel, clusterId: this.clusterId, nodeId, to, startCount, nonce };
  }

  /** The checks of the real handshake: the peer is in the same cluster and is not running on a stale directory. */
  accepts(hello: Hello): boolean {
    if (this.#closed) return false;
    if (hello.clusterId !== undefined && this.clusterId !== undefined && hello.clusterId !== this.clusterId)
      return false;
    const { exclusions, verifyHello } = this.endpoint.binding;
    return (exclusions?.ofNode(hello) ?? verifyHello(hello)) === undefined;
  }

  #dismiss(to: NodeId): void {
    const { nodeId, binding } = this.endpoint;
    const peer = this.#network.attachment(to);
    if (peer === undefined || peer.clusterId !== this.clusterId || !this.#network.mayDial(nodeId, to)) return;
    const notice = binding.exclusions?.ofNode(peer.hello(nodeId));
    if (notice === undefined) return;
    this.#network.carry({ from: nodeId, to, lane: 'main', reliable: true }, () =>
      peer.endpoint.deliver(() => {
        if (peer.accepts(this.hello(to))) peer.endpoint.binding.handlers.onDismissed?.(nodeId, notice);
      }),
    );
  }

  /** No news crosses a blocked link, so this end trusts it until its own connection breaks. */
  #isLinked(peer: NodeId): boolean {
    const link = this.#links.get(peer);
    if (link?.carriesRaft !== true) return false;
    const other = this.#network.attachment(peer);
    return link.isBlocked() || (other !== undefined && other.#links.get(this.endpoint.nodeId)?.carriesRaft === true);
  }

  isOpen(): boolean {
    return !this.#closed;
  }

  lose(peer: NodeId, reason: string): void {
    this.#links.get(peer)?.lose(reason);
  }

  redial(peer: NodeId): void {
    this.#links.get(peer)?.redial();
  }

  /** Ends this start of the node, and fails its requests. */
  end(reason: string): void {
    this.#closed = true;
    for (const link of this.#links.values()) link.end(reason);
  }
}
