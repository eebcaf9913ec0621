/**
 * Runs real nodes in zones with a network between them. Every node advertises the ports of a relay in this process,
 * which delays each byte by the distance between the two ends. It needs no privileges, and works with TLS.
 *
 * The TCP handshake ends at the relay, so a new connection takes one round trip less than on a real network.
 */
import { startCluster, type ClusterOptions, type TestCluster, type TestNode } from '../../../src/testing/cluster.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { Links, type Condition } from './links.ts';
import { PeerProxy } from './proxy.ts';
import { SourceAddresses } from './source-addresses.ts';

export interface ZonesOptions extends Omit<ClusterOptions, 'peerFront' | 'relay'> {
  /** The zones of `n1`, `n2` and so on. Those beyond `nodes`, which defaults to all, are for `addNode`. */
  readonly zones: readonly string[];
  /** Between two different zones. There is no delay within a zone. */
  readonly roundTripMs: number | ((one: string, other: string) => number);
  /** The zone of this process and of other clients, which need not have a node. Default: the first. */
  readonly clientZone?: string;
}

export class Zones {
  /** It applies to the connections that clients open from now on. */
  clientZone: string;
  readonly #options: ZonesOptions;
  readonly #names: readonly string[];
  readonly #links = new Links();
  readonly #sources = new SourceAddresses();
  readonly #relays: { readonly nodeId: string; readonly proxy: PeerProxy }[] = [];

  constructor(options: ZonesOptions) {
    const { zones, roundTripMs, clientZone = zones[0] ?? '' } = options;
    this.#options = options;
    this.#names = [...new Set([...zones, clientZone])];
    this.clientZone = clientZone;
    for (const zone of this.#names) {
      this.#setLinks(zone, (other) => ({
        delayMs: (typeof roundTripMs === 'number' ? roundTripMs : roundTripMs(zone, other)) / 2,
      }));
    }
  }

  /** Nodes get their zone as a label, unless the options have `labels`. Close the cluster first, and then this. */
  startCluster(): Promise<TestCluster> {
    const { zones, environment } = this.#options;
    return startCluster({
      nodes: zones.length,
      labels: (nodeId) => ({ zone: this.zoneOf(nodeId) }),
      ...this.#options,
      environment: (nodeId) => ({ ...environment?.(nodeId), ...this.environment(this.zoneOf(nodeId)) }),
      relay: (nodeId, port) => this.relay(nodeId, port),
    });
  }

  zoneOf(nodeId: string): string {
    const zone = this.#options.zones[Number(nodeId.slice(1)) - 1];
    if (zone === undefined) throw new Error(`no zone is given for ${nodeId}`);
    return zone;
  }

  /** The variables that put a Node.js process in the zone. */
  environment(zone: string): Readonly<Record<string, string>> {
    return this.#sources.environment(zone);
  }

  /** Returns a port on 127.0.0.1 that leads to the node's port `target`. */
  async relay(nodeId: string, target: number): Promise<number> {
    const sources = { nodeAt: (address?: string): string => this.#sources.nodeAt(address) ?? this.clientZone };
    const proxy = new PeerProxy({ nodeId: this.zoneOf(nodeId), target, links: this.#links, sources });
    const [port = 0] = await freePorts(1);
    await proxy.listen(port);
    this.#relays.push({ nodeId, proxy });
    return port;
  }

  /** Silently drops all packets between this zone and the others. */
  cutOff(zone: string): void {
    this.#setLinks(zone, () => ({ lost: true }));
  }

  reconnect(zone: string): void {
    this.#setLinks(zone, () => ({ lost: false }));
  }

  /** Unlike `node.kill`, this also makes the node's relays refuse connections, as its own ports do. */
  async kill(node: TestNode, signal?: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    await node.kill(signal);
    await Promise.all(this.#proxiesOf(node).map((proxy) => proxy.stopListening()));
  }

  async restart(node: TestNode): Promise<void> {
    await Promise.all(this.#proxiesOf(node).map((proxy) => proxy.listen()));
    await node.restart();
  }

  async close(): Promise<void> {
    await Promise.all(this.#relays.map(({ proxy }) => proxy.stopListening()));
  }

  #proxiesOf(node: TestNode): readonly PeerProxy[] {
    return this.#relays.filter(({ nodeId }) => nodeId === node.nodeId).map(({ proxy }) => proxy);
  }

  #setLinks(zone: string, changeTo: (other: string) => Partial<Condition>): void {
    for (const other of this.#names) {
      if (other === zone) continue;
      this.#links.set(zone, other, changeTo(other));
      this.#links.set(other, zone, changeTo(other));
    }
  }
}
