/** Calls to the controller from any node, and their outcomes when no leader responds. */
import { describe, expect, test } from 'vitest';
import { LeaderHints } from '../../../src/cluster/routing/hints.ts';
import { LeaderCalls } from '../../../src/cluster/routing/leader-calls.ts';
import { Control } from '../../../src/cluster/controller/control.ts';
import type { Controller } from '../../../src/cluster/controller/controller.ts';
import type {
  ClusterChange,
  ClusterChangeOutcome,
  OperationStatus,
  PlanSummary,
  WaitingChange,
} from '../../../src/cluster/admin/change-types.ts';
import type { LeaderHint, NodeId } from '../../../src/core/ports/ids.ts';
import { failure, hint, limits, onePartition, overTheWire } from '../routing/router-world.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { addition } from './joins-world.ts';
import { id, names } from '../metadata/samples.ts';
import { serve } from '../../network/rpc/serve.ts';

const plan: PlanSummary = {
  moves: [
    { partition: id(1), from: names('n1')[0], to: names('n4')[0], bytes: 7 },
    { partition: id(2), from: undefined, to: names('n4')[0], bytes: 0 },
    { partition: id(3), from: names('n1')[0], to: undefined, bytes: 2 ** 40 },
  ],
  replicas: 2,
  bytes: 7,
  fraction: 0.25,
  ideal: 0.2,
  risks: ['n2 can’t be reached'],
};
const operation: OperationStatus = {
  partition: id(1),
  reason: 'drain',
  from: names('n1', 'n2'),
  to: names('n1', 'n4'),
  step: 'catch_up',
  progress: 0.5,
  lag: 12,
  sinceMs: 1_700_000_000_000,
  blockedBy: undefined,
};
const rebalance: ClusterChange = { type: 'rebalance' };

/** A controller on each node. Only the leader's responds. */
class World {
  readonly clock = new VirtualClock();
  leader: LeaderHint | undefined = hint('n2', 3);
  outcome: ClusterChangeOutcome = { type: 'accepted', plan };
  operations: readonly OperationStatus[] = [operation];
  /** Undefined for a controller of an earlier release. */
  waiting: readonly WaitingChange[] | undefined;
  /** The requests that controllers received: node, change and `dryRun`. */
  readonly asked: [string, ClusterChange, boolean][] = [];
  fault: (deliver: () => Promise<unknown>) => Promise<unknown> = (deliver) => deliver();
  readonly #controls = new Map<string, Control>();

  constructor() {
    const map = onePartition();
    for (const { nodeId } of map.nodes) {
      const replicas = {
        hosts: () => true,
        leader: () => this.leader,
        execute: () => Promise.reject(new Error('nobody reads or writes here')),
        staleRead: () => undefined,
      };
      const transport = {
        connected: () => true,
        roundTripMs: () => 0,
        request: (to: NodeId, kind: string, payload: unknown) => this.#carry(to, kind, payload),
      };
      const { clock } = this;
      const hints = new LeaderHints();
      const questions = new LeaderCalls({ nodeId, map, hints, replicas, transport, clock, limits });
      this.#controls.set(nodeId, new Control(questions, this.#controllerOf(nodeId)));
    }
  }

  control(name: string): Control {
    const control = this.#controls.get(name);
    if (control === undefined) throw new Error(`no node ${name}`);
    return control;
  }

  async change(at: string, change: ClusterChange, dryRun = false): Promise<ClusterChangeOutcome> {
    const deadlineAt = this.clock.monotonicMs() + 1000;
    return (await this.clock.until(this.control(at).change(change, { dryRun, deadlineAt }), 5000)).outcome;
  }

  async operationsAt(at: string) {
    const deadlineAt = this.clock.monotonicMs() + 1000;
    return (await this.clock.until(this.control(at).operations(deadlineAt), 5000)).outcome;
  }

  #controllerOf(nodeId: NodeId): Controller {
    const leads = (): boolean => this.leader?.nodeId === nodeId;
    return {
      leads,
      operations: () => ({ operations: this.operations, ...(this.waiting && { waiting: this.waiting }) }),
      change: (change: ClusterChange, { dryRun }: { readonly dryRun: boolean }) => {
        if (!leads()) return Promise.resolve(undefined);
        this.asked.push([nodeId, change, dryRun]);
        return Promise.resolve(this.outcome);
      },
    } as unknown as Controller;
  }

  #carry(to: NodeId, kind: string, payload: unknown): Promise<unknown> {
    return this.fault(async () => {
      const answer = serve(this.control(to), kind, overTheWire(payload));
      return overTheWire(await answer);
    });
  }
}

describe('a change', () => {
  const changes: readonly ClusterChange[] = [
    rebalance,
    { type: 'remove_node', nodeId: 'n3' as NodeId },
    { type: 'add_node', node: addition('n4') },
  ];
  test.each(changes)('$type reaches the controller unchanged from any node', async (change) => {
    for (const at of ['n1', 'n2', 'n4']) {
      const world = new World();
      expect(await world.change(at, change, at === 'n1')).toEqual({ type: 'accepted', plan });
      expect(world.asked).toEqual([['n2', change, at === 'n1']]);
    }
  });

  test.each(['refused', 'not_found', 'no_leader', 'unknown'] as const)(
    '%s is returned with its reason',
    async (type) => {
      const world = new World();
      world.outcome = { type, detail: 'for a reason' };
      expect(await world.change('n1', rebalance)).toEqual({ type, detail: 'for a reason' });
    },
  );

  test('a temporary refusal is marked as such on any node', async () => {
    const world = new World();
    world.outcome = { type: 'refused', detail: 'for a while', mayPass: true };
    for (const at of ['n1', 'n2']) expect(await world.change(at, rebalance)).toEqual(world.outcome);
  });

  test('is reported as not started if there is no leader', async () => {
    const world = new World();
    world.leader = undefined;
    expect(await world.change('n1', rebalance)).toMatchObject({ type: 'no_leader' });
    expect(world.asked).toEqual([]);
  });

  test('has an unknown outcome if the leader does not respond, unless it is a dry run', async () => {
    const world = new World();
    world.fault = async (deliver) => {
      await deliver();
      throw failure(true);
    };
    expect(await world.change('n1', rebalance)).toMatchObject({ type: 'unknown' });
    expect(await world.change('n1', rebalance, true)).toMatchObject({ type: 'no_leader' });
    expect(world.asked.length).toBeGreaterThan(1);
  });

  test.each(['refused', 'not_found', 'no_leader'] as const)(
    'has an unknown outcome if its response is lost and the next attempt gets %s',
    async (type) => {
      const world = new World();
      const loseFirstResponse = (): void => {
        world.fault = async (deliver) => {
          await deliver();
          world.fault = (next) => next();
          world.outcome = { type, detail: 'for a reason' };
          throw failure(true);
        };
      };
      loseFirstResponse();
      const detail = expect.stringContaining('for a reason') as string;
      expect(await world.change('n1', rebalance)).toEqual({ type: 'unknown', detail });
      loseFirstResponse();
      expect(await world.change('n1', rebalance, true)).toMatchObject({ type });
    },
  );

  const malformed: readonly unknown[] = [
    {},
    { change: rebalance },
    { change: rebalance, dryRun: 0 },
    { change: null, dryRun: false },
    { change: { type: 'dissolve' }, dryRun: false },
    { change: { type: 'remove_node' }, dryRun: false },
    { change: { type: 'remove_node', nodeId: '../n1' }, dryRun: false },
    { change: { type: 'add_node', node: null }, dryRun: false },
    { change: { type: 'add_node', node: { ...addition('n4'), weight: 0 } }, dryRun: false },
    { change: { type: 'add_node', node: { ...addition('n4'), labels: { zone: 1 } } }, dryRun: false },
    { change: { type: 'add_node', node: { ...addition('n4'), peer: undefined } }, dryRun: false },
  ];
  test.each(malformed)('that is malformed, %j, does not reach the controller', async (payload) => {
    const world = new World();
    const request = { partition: 0, remainingMs: 100, payload };
    expect(await serve(world.control('n2'), 'cluster.change', request)).toEqual({ type: 'malformed' });
    expect(world.asked).toEqual([]);
  });

  const nonsense: readonly object[] = [
    { type: 'begun' },
    { type: 'refused' },
    { type: 'accepted' },
    { type: 'accepted', plan: { ...plan, moves: [{ partition: -1, bytes: 0 }] } },
    { type: 'accepted', plan: { ...plan, bytes: -1 } },
    { type: 'accepted', plan: { ...plan, fraction: '0' } },
    { type: 'accepted', plan: { ...plan, risks: [7] } },
  ];
  test.each(nonsense)('with the malformed response %j has an unknown outcome', async (answer) => {
    const world = new World();
    world.fault = () => Promise.resolve({ type: 'answer', answer });
    expect(await world.change('n1', rebalance)).toMatchObject({ type: 'unknown' });
  });
});

test('the changes that wait are reported to any node', async () => {
  const world = new World();
  const texts = { subject: 'the drain of n3', detail: 'n4 is down', remedy: 'Start n4.' };
  world.waiting = [{ type: 'drain', node: 'n3' as NodeId, partitions: [id(0)], cause: 'node_down', ...texts }];
  expect(await world.operationsAt('n1')).toMatchObject({ waiting: world.waiting });
});

describe('moves in flight', () => {
  test('are reported to any node as the controller has them', async () => {
    const world = new World();
    world.operations = [operation, { ...operation, partition: id(2), blockedBy: 'it lacks entries' }];
    for (const at of ['n1', 'n2']) {
      expect(await world.operationsAt(at)).toEqual({ type: 'operations', operations: world.operations });
    }
  });

  test('are not reported without a leader', async () => {
    const world = new World();
    world.leader = undefined;
    expect(await world.operationsAt('n1')).toMatchObject({ type: 'no_leader' });
  });

  test.each([
    { operations: {} },
    { operations: [null] },
    { operations: [{ ...operation, lag: -1 }] },
    { operations: [{ ...operation, to: ['../n1'] }] },
    { operations: [{ ...operation, progress: null }] },
  ])('that are malformed, %j, are rejected', async (answer) => {
    const world = new World();
    world.fault = () => Promise.resolve({ type: 'answer', answer });
    expect(await world.operationsAt('n1')).toMatchObject({ type: 'no_leader' });
  });
});
