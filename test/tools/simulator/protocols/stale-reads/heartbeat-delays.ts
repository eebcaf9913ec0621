/**
 * Measures how long heartbeats take to reach each replica. A follower learns the time from them, so the staleness that
 * it reports may be too low by their delay. That includes the time for which a heartbeat waits for a busy or paused
 * process, so the delay ends only with the response.
 */
import type { NodeId, PartitionId } from '../../../../../src/core/ports/ids.ts';
import type { Heartbeat, HeartbeatResponse } from '../../../../../src/core/raft/types.ts';
import type { NodeParts, NodeTransport, TransportBinding } from '../../../../../src/server/node/parts.ts';
import type { SimScheduler } from '../../world/scheduler.ts';
import type { SimNode } from '../../world/sim-node.ts';

/** Times are true times in ms. A leader hears its own heartbeats without delay. */
interface HeardHeartbeat {
  readonly term: number;
  readonly logTime: number;
  readonly sentAt: number;
  /** Counts the starts of the receiving node. */
  readonly start: number;
  /** When the replica responded to it or to a later one. */
  passedAt: number;
  /** Otherwise the replica may have dropped it. */
  isAcknowledged: boolean;
}

export interface LagOptions {
  /** When the read began. It ends now. */
  readonly sinceMs: number;
  /** Two clocks drift apart by this share of the time. */
  readonly driftShare: number;
}

export class HeartbeatDelays {
  readonly #scheduler: SimScheduler;
  /** When each heartbeat was first sent, by partition and term, and then by log time. */
  readonly #sentAt = new Map<string, Map<number, number>>();
  /** By node and partition, oldest first. */
  readonly #heard = new Map<string, HeardHeartbeat[]>();

  constructor(scheduler: SimScheduler, nodes: readonly SimNode[]) {
    this.#scheduler = scheduler;
    for (const node of nodes) {
      node.startHooks.push({
        parts: (parts) => ({ startTransport: (binding) => this.#observe(node, parts, binding) }),
      });
    }
  }

  /**
   * The most by which a replica can have lagged behind its leaders' clocks during a read. Earlier terms count, because
   * its state may date from one.
   */
  lagMs(nodeId: NodeId, partition: PartitionId, { sinceMs, driftShare }: LagOptions): number {
    const nowMs = this.#scheduler.now();
    let lagMs = 0;
    let untilMs = nowMs;
    /** The last one of its term that the replica had certainly heard before the read. */
    let basis: HeardHeartbeat | undefined;
    for (const heard of (this.#heard.get(`${nodeId} ${partition}`) ?? []).toReversed()) {
      if (basis !== undefined && heard.start !== basis.start) break;
      const heardAt = Math.min(heard.passedAt, nowMs);
      if (heard.term !== basis?.term) {
        lagMs = Math.max(lagMs, heardAt - heard.sentAt + driftShare * (untilMs - heard.sentAt));
        if (!heard.isAcknowledged || heardAt >= sinceMs) continue;
        basis = heard;
      }
      untilMs = heardAt;
    }
    return lagMs;
  }

  async #observe(
    node: SimNode,
    { startTransport, clock }: NodeParts,
    binding: TransportBinding,
  ): Promise<NodeTransport> {
    const { handlers } = binding;
    const onMessage: typeof handlers.onMessage = (from, partition, message) => {
      if (message.type === 'Heartbeat') this.#received(node, partition, message);
      handlers.onMessage(from, partition, message);
    };
    const transport = await startTransport({ ...binding, handlers: { ...handlers, onMessage } });
    const send = transport.send.bind(transport);
    // The clock of a busy node includes the work that it has just done.
    const nowMs = (): number => clock.monotonicMs() / node.clock.rate;
    return Object.assign<NodeTransport, Pick<NodeTransport, 'send'>>(transport, {
      send: (to, partition, message) => {
        if (message.type === 'Heartbeat') this.#sent(node, partition, message);
        else if (message.type === 'HeartbeatResponse') this.#responded(node, partition, message, nowMs());
        send(to, partition, message);
      },
    });
  }

  #sent(node: SimNode, partition: PartitionId, heartbeat: Heartbeat): void {
    const key = `${partition} ${heartbeat.term}`;
    const times = this.#sentAt.get(key) ?? new Map<number, number>();
    if (times.has(heartbeat.logTime)) return;
    const nowMs = this.#scheduler.now();
    this.#sentAt.set(key, times.set(heartbeat.logTime, nowMs));
    this.#received(node, partition, heartbeat);
    this.#responded(node, partition, heartbeat, nowMs);
  }

  #received({ nodeId, starts: start }: SimNode, partition: PartitionId, { term, logTime }: Heartbeat): void {
    const key = `${nodeId} ${partition}`;
    const heard = this.#heard.get(key) ?? [];
    const last = heard.at(-1);
    // A replica ignores the time of a leader whose successor it has heard, and a time that it has reached.
    const isOvertaken = last !== undefined && (term < last.term || (term === last.term && logTime <= last.logTime));
    if (isOvertaken && last.start === start && last.isAcknowledged) return;
    const sentAt = this.#sentAt.get(`${partition} ${term}`)?.get(logTime) ?? 0;
    heard.push({ term, logTime, sentAt, start, passedAt: Infinity, isAcknowledged: false });
    this.#heard.set(key, heard);
  }

  #responded(node: SimNode, partition: PartitionId, response: Heartbeat | HeartbeatResponse, nowMs: number): void {
    const heard = this.#heard.get(`${node.nodeId} ${partition}`) ?? [];
    const waiting = heard.slice(heard.findLastIndex(({ passedAt }) => passedAt < Infinity) + 1);
    const index = waiting.findIndex(({ term, logTime }) => term === response.term && logTime === response.logTime);
    for (const [at, one] of waiting.slice(0, index + 1).entries()) {
      one.passedAt = nowMs;
      one.isAcknowledged = at === index;
    }
  }
}
