/**
 * Wipes the disk of a node, which returns under its old id. A member is then asked to add it again, as `main.ts` does,
 * until it has rejoined.
 *
 * The guarantees cover one wiped node at a time: every group must have removed the replicas of the previous one, and
 * must keep a majority. The checkers treat the wiped replicas as permanently down.
 */
import type { NodeId } from '../../../ports/ids.ts';
import type { Happened } from '../../report.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Fault, FaultContext, FaultHooks } from '../fault.ts';

const askEveryMs = 1000;
const changeTimeoutMs = 5000;

export const wipedNodes: Fault = { background: true, create: (context) => new WipedNodes(context) };

class WipedNodes implements FaultHooks {
  readonly #context: FaultContext;
  /** Wiped nodes that have not rejoined yet. They keep asking after the faults have ended. */
  readonly #absent = new Set<SimNode>();
  #wiped = 0;

  constructor(context: FaultContext) {
    this.#context = context;
  }

  start(): void {
    this.#context.repeat(this.#context.swarm.emptyEveryMs, () => this.#attempt());
  }

  counters(): Partial<Happened> {
    return { emptied: this.#wiped };
  }

  absentNodes(): readonly NodeId[] {
    return [...this.#absent].map(({ nodeId }) => nodeId);
  }

  #attempt(): void {
    const { world, random, nodes } = this.#context;
    const node = random.pick(nodes);
    if (node.starts === 0 || !world.judge.bearsLossOf(node.nodeId)) return;
    node.empty();
    this.#wiped += 1;
    world.scheduler.after(random.magnitude(50, 5000), () => node.start());
    if (this.#absent.has(node)) return;
    this.#absent.add(node);
    this.#askLater(node);
  }

  #askLater(node: SimNode): void {
    const { scheduler } = this.#context.world;
    scheduler.after(askEveryMs, () => {
      if (!node.disk.isUnformed()) return void this.#absent.delete(node);
      this.#ask(node);
      this.#askLater(node);
    });
  }

  #ask(node: SimNode): void {
    const { world, random, nodes } = this.#context;
    const { nodeId } = node;
    const [asked] = random.shuffle(nodes.filter((other) => other !== node && other.admin() !== undefined));
    const admin = asked?.admin();
    if (asked === undefined || admin === undefined) return;
    const known = world.map.node(nodeId);
    const { http, peer } = known ?? { http: `http://${nodeId}:1`, peer: `${nodeId}:1` };
    asked.run(() => {
      const options = { dryRun: false, deadlineAt: admin.nowMs() + changeTimeoutMs };
      const change = { type: 'add_node', node: { nodeId, http, peer, labels: {}, weight: 1 } } as const;
      asked.counted(admin.changeCluster(change, options)).then(
        (outcome) => {
          const detail = 'detail' in outcome ? outcome.detail : '';
          world.trace.text(`again ${outcome.type}`);
          world.trace.note(() => `${nodeId} asks to rejoin: ${outcome.type} ${detail}`);
        },
        (error: unknown) => world.violated(error),
      );
    });
  }
}
