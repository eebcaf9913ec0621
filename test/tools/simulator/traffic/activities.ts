/**
 * Client activities in proportion to a cluster's size. Every node gets the same work, so traffic of a node that grows
 * with the cluster is overhead. An activity continues for as long as the world runs, and a failed call ends the run.
 */
import { sessionId, sessionKey } from '../../../../src/api/session-keys.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import type { ComposedNode } from '../../../../src/server/node/composition.ts';
import { anonymous } from '../../../../src/server/service/access.ts';
import type { KeyCallbacks, KeyOutcome } from '../../../../src/server/service/kv-service.ts';
import { isRefusal } from '../../../../src/server/service/refusal.ts';
import { linearizable } from '../../../../src/server/service/stale-reads.ts';
import type { WatchTarget } from '../../../../src/server/service/watch/cursor.ts';
import type { WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { clientContext } from '../workload/context.ts';
import type { TrafficWorld } from './world.ts';

const timeoutMs = 5000;
const context = clientContext(timeoutMs);
const value = Buffer.alloc(256);
const tagsPerNode = 20;
const callEveryMs = 50;
const leaseTtlMs = 15_000;
const connectEveryMs = 5000;

/** Each starts one node's part. */
export const activities = {
  /** Twenty sets in a session and twenty gets a second, at the keys' leaders, and a lease that is kept alive. */
  async calls(world: TrafficWorld, node: ComposedNode): Promise<void> {
    const keys = Array.from({ length: tagsPerNode }, (_, tag) => keyOf(node, tag));
    const routes = keys.map((key) => ({ key, leader: world.leaderOf(key) }));
    const routeOf = (turn: number) => routes[turn % routes.length] as (typeof routes)[number];
    const session = sessionId(Math.floor(node.servicePorts.clock.wallMs()), Buffer.alloc(10, node.admin.nodeId));
    world.every(callEveryMs, (turn) => {
      const { key, leader } = routeOf(turn);
      const put = { type: 'put', key, value, contentType: '', ttlMs: 0, conditions: unconditional } as const;
      const named = clientContext(timeoutMs, sessionKey(session, 0, turn + 1));
      return callKey('done', (caller) => leader.kv.write(put, named, caller));
    });
    world.every(callEveryMs, (turn) => {
      const { key, leader } = routeOf(turn);
      return callKey('value', (caller) => leader.kv.get(key, linearizable, context, caller));
    });
    const lease = await node.kv.leases.grant({ ttlMs: leaseTtlMs, near: keys[0] }, context);
    if (isRefusal(lease)) throw failure(lease);
    world.every(leaseTtlMs / 3, async () => {
      const refused = [await node.kv.leases.keepAlive([lease.id], context)].flat().find(isRefusal);
      if (refused !== undefined) throw failure(refused);
    });
  },

  /** A watch of a key and one of a tag. Each gets one event a second from `calls`. */
  async keyWatches(world: TrafficWorld, node: ComposedNode): Promise<void> {
    await watch(world, node, { type: 'key', bytes: keyOf(node, 0) });
    await watch(world, node, { type: 'prefix', bytes: keyOf(node, 1) });
  },

  /** Every five seconds, a new client fetches the members and the partition map. */
  connects(world: TrafficWorld, { admin }: ComposedNode): Promise<void> {
    world.every(connectEveryMs, () => Promise.all([admin.clusterStatus(), admin.partitionStatus()]));
    return Promise.resolve();
  },

  /** A node that has read the tokens once keeps confirming them, like one that requires tokens. */
  async tokens(_world: TrafficWorld, { services, admin }: ComposedNode): Promise<void> {
    const tokens = await services.auth.tokens({ principal: anonymous, deadlineAt: admin.nowMs() + timeoutMs });
    if (isRefusal(tokens)) throw failure(tokens);
  },

  /** A watch of a prefix without a tag, and without writes. */
  prefixWatches(world: TrafficWorld, node: ComposedNode): Promise<void> {
    return watch(world, node, { type: 'prefix', bytes: Buffer.from('idle/') });
  },
};

function keyOf({ admin }: ComposedNode, tag: number): Buffer {
  return Buffer.from(`{${admin.nodeId}-${tag}}/key`);
}

async function callKey(expected: KeyOutcome['type'], send: (caller: KeyCallbacks) => void): Promise<void> {
  const outcome = await new Promise<KeyOutcome>((answer, fail) => send({ answer, fail }));
  if (outcome.type !== expected) throw failure(outcome);
}

async function watch(world: TrafficWorld, { kv }: ComposedNode, target: WatchTarget): Promise<void> {
  const sink: WatchSink = {
    event: () => void (world.watchEvents += 1),
    bookmark: () => undefined,
    synced: () => undefined,
    end: (end) => world.fail(failure(end)),
    queuedBytes: () => 0,
    drained: () => Promise.resolve(),
  };
  const outcome = await kv.watch({ target, from: undefined, begin: () => sink }, context);
  if (outcome.type !== 'watching') throw failure(outcome);
}

function failure(outcome: object): Error {
  return new Error(`a simulated client failed: ${JSON.stringify(outcome)}`);
}
