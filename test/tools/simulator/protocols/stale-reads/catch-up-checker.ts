/**
 * Checks that a node whose replica is catching up asks its connected peers before it serves a stale read itself.
 *
 * A replica is catching up if it says so. Whatever it says, it is catching up if it has acknowledged a heartbeat that
 * named an index, and still had not applied that index when it acknowledged one that arrived over two seconds later.
 */
import { keyHash } from '../../../../../src/core/kv/key-hash.ts';
import { fieldsOf } from '../../../../../src/base/shapes.ts';
import type { Replica } from '../../../../../src/cluster/replica/replica.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { Heartbeat, HeartbeatResponse } from '../../../../../src/core/raft/types.ts';
import type { NodeParts, NodeTransport, TransportBinding } from '../../../../../src/server/node/parts.ts';
import type { KeyOutcome } from '../../../../../src/server/service/kv-service.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { Violation } from '../../violation.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { WrittenKey } from './written-key.ts';

/** The limit that the manual promises. All times here are on the clock of the replica's node. */
const lagMsMax = 2000;

/** The heartbeats of one term at one replica. */
interface TermHeartbeats {
  readonly term: number;
  /** By log time, until they are acknowledged. */
  readonly received: Map<number, { readonly index: number; readonly atMs: number }>;
  /** Those whose index is not applied yet, with the time of the acknowledgement, oldest first. */
  acknowledged: { readonly index: number; readonly atMs: number }[];
  /** When the last acknowledged heartbeat arrived. */
  heardAtMs: number;
}

interface ObservedNode {
  readonly transport: Pick<NodeTransport, 'connected'>;
  /** The number of stale reads that the node has sent to each peer. */
  readonly asked: Map<NodeId, number>;
}

export class CatchUpChecker {
  readonly #simulation: Simulation;
  readonly #heartbeats = new WeakMap<Replica, TermHeartbeats>();
  readonly #nodes = new Map<SimNode, ObservedNode>();

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    for (const node of simulation.nodes) {
      node.startHooks.push({
        parts: (parts) => ({ startTransport: (binding) => this.#observe(node, parts, binding) }),
      });
    }
  }

  /** Call it as a read with `consistency=stale` begins, and the returned function as the node responds. */
  begin(node: SimNode, key: WrittenKey): (outcome: KeyOutcome) => void {
    const { scheduler } = this.#simulation.world;
    const partition = node.map()?.partitionOf(keyHash(key.bytes));
    const replica = partition && node.replica(partition.id);
    const observed = this.#nodes.get(node);
    if (!partition || !replica || !observed || !this.#isCatchingUp(replica)) return () => undefined;
    const { transport, asked } = observed;
    const sinceMs = scheduler.now();
    const askedBefore = new Map(asked);
    const peers = partition.replicas.map(({ nodeId }) => nodeId).filter((peer) => peer !== node.nodeId);
    const connected = peers.filter((peer) => transport.connected(peer) && !this.#isShuttingDown(peer));
    return (outcome) => {
      if (outcome.type !== 'stale_value' || outcome.origin.nodeId !== node.nodeId) return;
      // A read that waited may have been routed after the replica had caught up, or while a link was down.
      if (scheduler.now() > sinceMs || outcome.origin.partition !== partition.id || !this.#isCatchingUp(replica))
        return;
      const skipped = connected.find((peer) => transport.connected(peer) && asked.get(peer) === askedBefore.get(peer));
      if (skipped === undefined) return;
      const wrong = `${node.nodeId} is catching up, but served ${key.name} without asking ${skipped}`;
      throw new Violation('stale reads', wrong, partition.id);
    };
  }

  /** A peer that has announced its shutdown gets no requests. */
  #isShuttingDown(peer: NodeId): boolean {
    const node = this.#simulation.nodes.find(({ nodeId }) => nodeId === peer);
    return node?.admin()?.readiness().reasons.includes('the node is shutting down') === true;
  }

  #isCatchingUp(replica: Replica): boolean {
    if (replica.isCatchingUp) return true;
    const { appliedIndex } = replica.machineState();
    const heartbeats = this.#heartbeats.get(replica);
    if (heartbeats?.term !== replica.status().term || appliedIndex === 0) return false;
    return heartbeats.acknowledged.some(
      ({ index, atMs }) => index > appliedIndex && heartbeats.heardAtMs - atMs > lagMsMax,
    );
  }

  async #observe(
    node: SimNode,
    { startTransport, clock }: NodeParts,
    binding: TransportBinding,
  ): Promise<NodeTransport> {
    const { handlers } = binding;
    const onMessage: typeof handlers.onMessage = (from, partition, message) => {
      if (message.type === 'Heartbeat') this.#received(node.replica(partition), message, clock.monotonicMs());
      handlers.onMessage(from, partition, message);
    };
    const transport = await startTransport({ ...binding, handlers: { ...handlers, onMessage } });
    const asked = new Map<NodeId, number>();
    this.#nodes.set(node, { transport, asked });
    const send = transport.send.bind(transport);
    const request = transport.request.bind(transport);
    return Object.assign<NodeTransport, Pick<NodeTransport, 'send' | 'request'>>(transport, {
      send: (to, partition, message) => {
        if (message.type === 'HeartbeatResponse')
          this.#responded(node.replica(partition), message, clock.monotonicMs());
        send(to, partition, message);
      },
      request: (to, kind, payload, ...rest) => {
        if (kind === 'forward' && fieldsOf(payload)['type'] === 'stale') asked.set(to, (asked.get(to) ?? 0) + 1);
        return request(to, kind, payload, ...rest);
      },
    });
  }

  #received(replica: Replica | undefined, { term, logTime, freshIndex }: Heartbeat, atMs: number): void {
    if (replica === undefined) return;
    let heartbeats = this.#heartbeats.get(replica);
    if (heartbeats === undefined || term > heartbeats.term) {
      heartbeats = { term, received: new Map(), acknowledged: [], heardAtMs: -Infinity };
      this.#heartbeats.set(replica, heartbeats);
    }
    if (term < heartbeats.term) return;
    // Heartbeats may share a log time, and the response does not say which of them was processed.
    const twin = heartbeats.received.get(logTime);
    heartbeats.received.set(logTime, {
      index: Math.min(freshIndex, twin?.index ?? Infinity),
      atMs: twin?.atMs ?? atMs,
    });
  }

  #responded(replica: Replica | undefined, { term, logTime }: HeartbeatResponse, atMs: number): void {
    const heartbeats = replica && this.#heartbeats.get(replica);
    const heard = heartbeats?.term === term ? heartbeats.received.get(logTime) : undefined;
    if (replica === undefined || heartbeats === undefined || heard === undefined) return;
    heartbeats.received.delete(logTime);
    if (heard.index === 0) return;
    heartbeats.heardAtMs = Math.max(heartbeats.heardAtMs, heard.atMs);
    const { appliedIndex } = replica.machineState();
    heartbeats.acknowledged = [...heartbeats.acknowledged, { index: heard.index, atMs }].filter(
      ({ index }) => index > appliedIndex,
    );
  }
}
