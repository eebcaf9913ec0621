/** Nodes n1 to n4 that call a partition's leader over a scripted network. */
import * as v from 'valibot';
import { GroupMembers, type GroupView } from '../../../src/cluster/admin/group-members.ts';
import { LeaderHints } from '../../../src/cluster/routing/hints.ts';
import { LeaderCalls, type LeaderCall, type Unanswered } from '../../../src/cluster/routing/leader-calls.ts';
import type { Fields } from '../../../src/base/shapes.ts';
import type { ChangeResult, ConfigurationChange, LogIndex } from '../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import {
  failure,
  FakeReplica,
  hint,
  limits,
  onePartition,
  overTheWire,
  partition,
  type Fault,
} from './router-world.ts';
import { VirtualClock } from '../virtual-clock.ts';
import * as field from '../../../src/network/rpc/fields.ts';
import { serve } from '../../network/rpc/serve.ts';

interface Doubled extends Fields {
  readonly by: string;
  readonly twice: number;
}

interface AskOptions {
  readonly timeoutMs?: number;
  readonly id?: number;
}

/** The view that a leader on this node reports, and the changes that it was asked for. */
class FakeGroups {
  view: GroupView | undefined;
  changed: { readonly ifIndex: number; readonly change: ConfigurationChange }[] = [];
  result: ChangeResult | undefined;

  groupView(): GroupView | undefined {
    return this.view;
  }

  changeMembers(_: PartitionId, ifIndex: LogIndex, change: ConfigurationChange): ChangeResult | undefined {
    this.changed.push({ ifIndex, change });
    return this.result;
  }
}

interface WorldNode {
  readonly questions: LeaderCalls;
  readonly members: GroupMembers;
  readonly groups: FakeGroups;
  readonly hints: LeaderHints;
  readonly replica: FakeReplica;
  /** A call that doubles a number. */
  readonly double: LeaderCall<Fields & { readonly of: number }, Doubled>;
  /** The calls that this node served as leader, and the time that each was given. */
  readonly answered: { readonly of: number; readonly leftMs: number }[];
}

export class QuestionsWorld {
  readonly clock = new VirtualClock();
  readonly map = onePartition();
  readonly down = new Set<string>();
  readonly asked: string[] = [];
  moveTarget: NodeId[] | undefined;
  /** The node `from` has no link to `to`, and reaches it through `via`. */
  cut: { readonly from: string; readonly to: string; readonly via: string } | undefined;
  fault: Fault = (deliver) => deliver();
  readonly #nodes = new Map<string, WorldNode>();

  constructor() {
    for (const { nodeId } of this.map.nodes) this.#nodes.set(nodeId, this.#make(nodeId));
  }

  node(name: string): WorldNode {
    const node = this.#nodes.get(name);
    if (node === undefined) throw new Error(`no node ${name}`);
    return node;
  }

  /** All replicas agree that `name` leads in `term`. */
  elect(name: string, term: number): void {
    for (const { replica, questions } of this.#nodes.values()) {
      if (!replica.hosted) continue;
      replica.knows = hint(name, term);
      questions.leaderChanged(partition);
    }
  }

  /** Asks the node `at` for twice 21. */
  ask(at: string, { timeoutMs = 5000, id = partition }: AskOptions = {}) {
    const { questions, double } = this.node(at);
    const deadlineAt = this.clock.monotonicMs() + timeoutMs;
    const answer: Promise<Doubled | Unanswered> = questions.ask(double, {
      partition: id as PartitionId,
      payload: { of: 21 },
      deadlineAt,
    });
    return this.clock.until(answer, timeoutMs + 10_000);
  }

  view(at: string, timeoutMs = 5000) {
    const deadlineAt = this.clock.monotonicMs() + timeoutMs;
    return this.clock.until(this.node(at).members.view(partition, deadlineAt), timeoutMs + 10_000);
  }

  change(at: string, ifIndex: number, change: ConfigurationChange, timeoutMs = 5000) {
    const deadlineAt = this.clock.monotonicMs() + timeoutMs;
    const asked = this.node(at).members.change(partition, { ifIndex: ifIndex as LogIndex, change, deadlineAt });
    return this.clock.until(asked, timeoutMs + 10_000);
  }

  #make(nodeId: NodeId): WorldNode {
    const { map, clock } = this;
    const hints = new LeaderHints();
    const replica = new FakeReplica(nodeId);
    replica.hosted = nodeId !== 'n4';
    const groups = new FakeGroups();
    const detourTo = (to: NodeId) =>
      this.cut?.from === nodeId && this.cut.to === to ? (this.cut.via as NodeId) : undefined;
    const transport = {
      connected: (to: NodeId) => !this.down.has(to) && detourTo(to) === undefined,
      roundTripMs: () => 0,
      request: (to: NodeId, kind: string, payload: unknown) => this.#carry(nodeId, to, kind, payload),
    };
    const moveTarget = () => this.moveTarget;
    const questions = new LeaderCalls({
      moveTarget,
      detourTo,
      nodeId,
      map,
      hints,
      replicas: replica,
      transport,
      clock,
      limits,
    });
    const members = new GroupMembers({ questions, replicas: replica, groups });
    const answered: WorldNode['answered'] = [];
    const double: WorldNode['double'] = {
      kind: 'double',
      payload: v.object({ of: field.count }),
      result: v.object({ by: v.string(), twice: field.count }),
      handle: (_, { of }, deadlineAt) => {
        if (replica.knows?.nodeId !== nodeId) return Promise.resolve(undefined);
        answered.push({ of, leftMs: deadlineAt - clock.monotonicMs() });
        return Promise.resolve({ by: nodeId, twice: 2 * of });
      },
    };
    return { questions, members, groups, hints, replica, double, answered };
  }

  async #carry(from: string, to: NodeId, kind: string, payload: unknown): Promise<unknown> {
    if (this.down.has(to)) throw failure(false);
    this.asked.push(`${from}>${to}`);
    const { questions, members, double } = this.node(to);
    const deliver = async (): Promise<unknown> => {
      const request = overTheWire(payload);
      const answer = kind === double.kind ? serveQuestion(questions, double, request) : serve(members, kind, request);
      return overTheWire(await answer);
    };
    return this.fault(deliver, to, payload);
  }
}

export function serveQuestion<Payload extends Fields, Answer extends Fields>(
  questions: LeaderCalls,
  question: LeaderCall<Payload, Answer>,
  request: unknown,
): Promise<unknown> {
  return serve({ register: (server) => questions.register(server, question) }, question.kind, request);
}
