/** A few nodes that transfer leadership, with a network and replicas that the test controls. */
import type { TransferState } from '../../../src/cluster/replica/leadership.ts';
import { LeaderHints } from '../../../src/cluster/routing/hints.ts';
import { LeaderTransfers } from '../../../src/cluster/admin/leader-transfer.ts';
import type { LocalLeaderships, LocalTransfer } from '../../../src/cluster/admin/transfer-types.ts';
import type { LocalReplicas } from '../../../src/cluster/routing/local-replicas.ts';
import type { StaleValue } from '../../../src/cluster/routing/requests.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { failure, hint, limits, onePartition, overTheWire, partition, type Fault } from '../routing/router-world.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { serve } from '../../network/rpc/serve.ts';

/** A replica that responds from its own state, unless a test overrides the response. */
class FakeReplica implements LocalReplicas, LocalLeaderships {
  hosted = true;
  knows: LeaderHint | undefined;
  stale: StaleValue | undefined;
  /** The target of each transfer that this replica started. */
  readonly begun: string[] = [];
  answer: (() => LocalTransfer) | undefined;
  /** The state reported for every transfer started here. */
  standing: TransferState = 'in_flight';
  readonly #nodeId: NodeId;

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  hosts(): boolean {
    return this.hosted;
  }

  staleRead(): StaleValue | undefined {
    return this.stale;
  }

  leader(): LeaderHint | undefined {
    return this.knows;
  }

  execute(): never {
    throw new Error('nobody reads or writes here');
  }

  transferLeadership(_id: PartitionId, to: NodeId): LocalTransfer {
    if (this.answer !== undefined) return this.answer();
    if (this.knows?.nodeId !== this.#nodeId) return { type: 'not_leader' };
    if (to === this.#nodeId) return { type: 'done' };
    if (to === 'n4') return { type: 'refused', detail: 'n4 holds no replica' };
    this.begun.push(to);
    return { type: 'started', term: this.knows.term };
  }

  transferStanding(): TransferState {
    return this.standing;
  }
}

interface WorldNode {
  readonly transfers: LeaderTransfers;
  readonly hints: LeaderHints;
  readonly replica: FakeReplica;
}

/** Nodes n1 to n4; the only partition is on n1, n2 and n3. */
export class TransferWorld {
  readonly clock = new VirtualClock();
  readonly map = onePartition();
  readonly down = new Set<string>();
  readonly asked: string[] = [];
  fault: Fault = (deliver) => deliver();
  readonly #nodes = new Map<string, WorldNode>();

  constructor() {
    for (const { nodeId } of this.map.nodes) {
      const hints = new LeaderHints();
      const replica = new FakeReplica(nodeId);
      replica.hosted = nodeId !== 'n4';
      const transport = {
        connected: (to: NodeId) => !this.down.has(to),
        roundTripMs: () => 0,
        request: (to: NodeId, kind: string, payload: unknown) => this.#carry(nodeId, to, kind, payload),
      };
      const { map, clock } = this;
      const transfers = new LeaderTransfers({ nodeId, map, hints, replicas: replica, transport, clock, limits });
      this.#nodes.set(nodeId, { transfers, hints, replica });
    }
  }

  node(name: string): WorldNode {
    const node = this.#nodes.get(name);
    if (node === undefined) throw new Error(`no node ${name}`);
    return node;
  }

  /** All replicas agree that `name` leads in `term`. */
  elect(name: string, term: number): void {
    for (const { replica, transfers } of this.#nodes.values()) {
      if (!replica.hosted) continue;
      replica.knows = hint(name, term);
      transfers.leaderChanged(partition);
    }
  }

  /** Asks the node `at` to transfer the leadership to `to`. */
  move(
    at: string,
    to: string,
    { timeoutMs = 5000, id = partition }: { readonly timeoutMs?: number; readonly id?: number } = {},
  ) {
    const deadlineAt = this.clock.monotonicMs() + timeoutMs;
    const wish = { partition: id as PartitionId, to: to as NodeId, deadlineAt };
    return this.clock.until(this.node(at).transfers.transfer(wish), timeoutMs + 10_000);
  }

  /** The number of transfers that any replica started. */
  begun(): string[] {
    return [...this.#nodes].flatMap(([name, { replica }]) => replica.begun.map((to) => `${name}>${to}`));
  }

  async #carry(from: string, to: NodeId, kind: string, payload: unknown): Promise<unknown> {
    if (kind !== 'transfer') throw new Error(`unexpected request ${kind}`);
    if (this.down.has(to)) throw failure(false);
    this.asked.push(`${from}>${to}`);
    const deliver = async (): Promise<unknown> =>
      overTheWire(await serve(this.node(to).transfers, 'transfer', overTheWire(payload)));
    return this.fault(deliver, to, payload);
  }
}
