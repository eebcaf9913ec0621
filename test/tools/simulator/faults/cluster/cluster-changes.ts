/** Adds reserve nodes, drains nodes and rebalances the cluster through the admin interface. */
import type { ClusterChange } from '../../../../../src/cluster/admin/change-types.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { Happened } from '../../counters.ts';
import type { Fault, FaultContext, FaultHooks } from '../fault.ts';
import { labelsOf } from '../../zones.ts';

const changeTimeoutMs = 5000;

export const clusterChanges: Fault = { background: true, create: (context) => new ClusterChanges(context) };

class ClusterChanges implements FaultHooks {
  readonly #context: FaultContext;
  /** Nodes whose removal was requested and not refused. The response may have been lost. */
  readonly #leaving = new Set<NodeId>();
  #accepted = 0;

  constructor(context: FaultContext) {
    this.#context = context;
  }

  start(): void {
    this.#context.repeat(this.#context.swarm.clusterChangeEveryMs, () => this.#attempt());
  }

  counters(): Partial<Happened> {
    return { memberChanges: this.#accepted };
  }

  #attempt(): void {
    const { random, nodes } = this.#context;
    const change = this.#draw();
    const [contact] = random.shuffle(nodes.filter((node) => node.admin() !== undefined));
    if (change === undefined || contact === undefined) return;
    const admin = contact.admin();
    if (admin === undefined) return;
    const dryRun = random.chance(0.1);
    if (change.type === 'remove_node' && !dryRun) this.#leaving.add(change.nodeId);
    contact.run(() => {
      const changed = admin.changeCluster(change, { dryRun, deadlineAt: admin.nowMs() + changeTimeoutMs });
      contact.counted(changed).then(
        (outcome) => this.#onOutcome(change, dryRun, outcome),
        (error: unknown) => this.#context.world.violated(error),
      );
    });
  }

  #onOutcome(
    change: ClusterChange,
    dryRun: boolean,
    outcome: { readonly type: string; readonly detail?: string },
  ): void {
    const { trace } = this.#context.world;
    trace.text(`${change.type} ${outcome.type}`);
    trace.note(
      () => `${dryRun ? 'dry run of ' : ''}${JSON.stringify(change)}: ${outcome.type} ${outcome.detail ?? ''}`,
    );
    if (outcome.type === 'accepted' && !dryRun) this.#accepted += 1;
    if (outcome.type === 'refused' && change.type === 'remove_node') this.#leaving.delete(change.nodeId);
  }

  #draw(): ClusterChange | undefined {
    const { random, nodes, swarm } = this.#context;
    if (random.chance(0.2)) return { type: 'rebalance' };
    const [newcomer] = random.shuffle(nodes.slice(swarm.nodes));
    if (newcomer !== undefined && random.chance(0.6)) {
      newcomer.start();
      const { nodeId } = newcomer;
      const node = {
        nodeId,
        http: `http://${nodeId}:1`,
        peer: `${nodeId}:1`,
        labels: labelsOf(swarm, nodeId),
        weight: random.pick([1, 1, 2]),
      };
      return { type: 'add_node', node };
    }
    const left = nodes.filter(({ nodeId, starts }) => starts > 0 && !this.#leaving.has(nodeId));
    if (left.length <= swarm.replicationFactor) return undefined;
    return { type: 'remove_node', nodeId: random.pick(left).nodeId };
  }
}
