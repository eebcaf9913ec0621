/**
 * Asks for changes of the cluster while everything else goes wrong: nodes come that were not there when it was founded, others are drained,
 * what they hold is evened out. Whatever was begun must come to its end once nothing goes wrong any more, and the directory must
 * then say what the groups themselves do.
 */
import type { ClusterChange } from '../../../cluster/admin/change-types.ts';
import type { NodeId } from '../../../ports/ids.ts';
import type { Random } from '../../random.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { World } from '../../world/world.ts';

export interface ClusterChangesOptions {
  readonly world: World;
  readonly random: Random;
  readonly nodes: readonly SimNode[];
  /** Those that were not among the founders. */
  readonly reserve: readonly SimNode[];
  /** Between two attempts on average, ms; 0 for none. */
  readonly everyMs: number;
  readonly replicationFactor: number;
}

/** How long a change may take to be answered. */
const changeTimeoutMs = 5000;

export class ClusterChanges {
  /** Changes that were taken on. */
  count = 0;
  readonly #options: ClusterChangesOptions;
  /** Asked to go, be it that the answer was lost. */
  readonly #asked = new Set<NodeId>();
  #stopped = false;

  constructor(options: ClusterChangesOptions) {
    this.#options = options;
  }

  start(): void {
    const { world, random, everyMs } = this.#options;
    if (everyMs === 0) return;
    world.scheduler.after(random.exponential(everyMs), () => {
      if (this.#stopped) return;
      this.#attempt();
      this.start();
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  #attempt(): void {
    const { random, nodes } = this.#options;
    const change = this.#draw();
    const [asked] = random.shuffle(nodes.filter((node) => node.facade() !== undefined));
    if (change === undefined || asked === undefined) return;
    const facade = asked.facade();
    if (facade === undefined) return;
    const dryRun = random.chance(0.1);
    if (change.type === 'remove_node' && !dryRun) this.#asked.add(change.nodeId);
    asked.run(() => {
      const changed = facade.changeCluster(change, { dryRun, deadlineAt: facade.nowMs() + changeTimeoutMs });
      asked.counted(changed).then(
        (outcome) => this.#told(change, dryRun, outcome),
        (error: unknown) => this.#options.world.violated(error),
      );
    });
  }

  #told(change: ClusterChange, dryRun: boolean, outcome: { readonly type: string; readonly detail?: string }): void {
    const { trace } = this.#options.world;
    trace.text(`${change.type} ${outcome.type}`);
    trace.note(
      () => `${dryRun ? 'dry run of ' : ''}${JSON.stringify(change)}: ${outcome.type} ${outcome.detail ?? ''}`,
    );
    if (outcome.type === 'accepted' && !dryRun) this.count += 1;
    if (outcome.type === 'refused' && change.type === 'remove_node') this.#asked.delete(change.nodeId);
  }

  #draw(): ClusterChange | undefined {
    const { random, nodes, reserve, replicationFactor } = this.#options;
    if (random.chance(0.2)) return { type: 'rebalance' };
    const [newcomer] = random.shuffle(reserve);
    if (newcomer !== undefined && random.chance(0.6)) {
      newcomer.start();
      const { nodeId } = newcomer;
      const node = {
        nodeId,
        http: `http://${nodeId}:1`,
        peer: `${nodeId}:1`,
        labels: {},
        weight: random.pick([1, 1, 2]),
      };
      return { type: 'add_node', node };
    }
    const left = nodes.filter(({ nodeId, starts }) => starts > 0 && !this.#asked.has(nodeId));
    if (left.length <= replicationFactor) return undefined;
    return { type: 'remove_node', nodeId: random.pick(left).nodeId };
  }
}
