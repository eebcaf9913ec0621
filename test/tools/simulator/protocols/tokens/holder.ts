/** The requests of an application with a token: reads and writes, a lease, watches and a wait for a lock. */
import { assert } from '../../../../../src/base/assert.ts';
import { unconditional } from '../../../../../src/core/kv/types.ts';
import type { RequestContext } from '../../../../../src/server/service/context.ts';
import type { KeyOutcome, KvService } from '../../../../../src/server/service/kv-service.ts';
import type { LeaseId } from '../../../../../src/server/service/leases/leases.ts';
import { RequestMemory } from '../../../../../src/server/service/memory-budget.ts';
import { isRefusal } from '../../../../../src/server/service/refusal.ts';
import { linearizable } from '../../../../../src/server/service/stale-reads.ts';
import type { WatchSink } from '../../../../../src/server/service/watch/watcher.ts';
import type { Random } from '../../random.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { outcomeOf, pickReady, prefixQuery } from '../../workload/client.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { AccessChecker } from './access-checker.ts';
import type { Claim, PrefixGrant } from './credentials.ts';
import type { StreamChecker } from './stream-checker.ts';
import type { ServiceRequest, TokenCalls } from './token-calls.ts';

export interface HolderOptions {
  readonly simulation: Simulation;
  readonly random: Random;
  readonly calls: TokenCalls;
  readonly checker: AccessChecker;
  readonly streams: StreamChecker;
  /** A node checks its streams at this interval, since tokens expire and its policy ages. */
  readonly recheckMs: number;
}

type KeyClaim = Claim & { readonly grant: PrefixGrant };
type KeyRequest = (kv: KvService, prefix: Buffer, context: RequestContext) => Promise<object>;

/** Covers a slow clock, and a timer that waits for the processor. */
const timerSlackMs = 1000;
/** A lock wait finishes its current steps, and then leaves the queue and revokes its lease. */
const lockSteps = 6;
const lockWaitMs = 60_000;
const value = Buffer.from('v');

const keyRequests: readonly KeyRequest[] = [
  (kv, key, context) => get(kv, key, context),
  (kv, key, context) => outcomeOf((caller) => kv.get(key, { level: 'stale', stalenessMsMax: 1000 }, context, caller)),
  (kv, key, context) =>
    outcomeOf((caller) => kv.write({ type: 'delete', key, conditions: unconditional }, context, caller)),
  (kv, key, context) =>
    kv.transaction({ type: 'transaction', compare: [], then: [{ type: 'get', key }], otherwise: [] }, context),
  (kv, key, context) => withMemory(kv, (memory) => kv.batch([{ type: 'get', key }], context, memory)),
  (kv, prefix, context) =>
    withMemory(kv, (memory) => kv.scanPage({ query: prefixQuery(prefix), limit: 5 }, context, memory)),
];

export class Holder {
  readonly #options: HolderOptions;
  #lease: LeaseId | undefined;

  constructor(options: HolderOptions) {
    this.#options = options;
  }

  /** Sends one request to any node. */
  async use({ secret, grant }: KeyClaim): Promise<void> {
    const { simulation, random, calls } = this.#options;
    const node = random.pick(simulation.nodes);
    const lease = this.#lease;
    if (lease !== undefined && random.chance(0.4)) {
      const request: ServiceRequest<object> = ({ kv }, context) => kv.leases.keepAlive([lease], context);
      await calls.send({ node, claim: { secret }, permission: 'lease', request });
    } else if (random.chance(0.1)) {
      await calls.send({ node, claim: { secret }, permission: 'token', request: ({ auth }, call) => auth.self(call) });
    } else {
      const request = random.pick(keyRequests);
      await this.#send(node, { secret, grant }, ({ kv }, context) => request(kv, Buffer.from(grant.prefix), context));
    }
  }

  /** Resolves with the key that it has attached to a new lease, if that was acknowledged. */
  async attachKey(claim: KeyClaim, ttlMs: number): Promise<Buffer | undefined> {
    const key = Buffer.from(`${claim.grant.prefix}leased`);
    const outcome = await this.#send(this.#readyNode(), claim, async ({ kv }, context) => {
      const lease = await kv.leases.grant({ ttlMs }, context);
      if (isRefusal(lease)) return lease;
      this.#lease = lease.id;
      const put = { key, value, contentType: '', ttlMs: 0, conditions: unconditional, lease: lease.id };
      return outcomeOf((caller) => kv.write({ type: 'put', ...put }, context, caller));
    });
    return outcome?.type === 'done' && outcome.result.type === 'put' ? key : undefined;
  }

  async watch(claim: KeyClaim): Promise<void> {
    const { checker, streams, recheckMs } = this.#options;
    const node = this.#readyNode();
    let ended = (): void => undefined;
    let close = (): void => undefined;
    const sink: WatchSink = {
      event: () => undefined,
      bookmark: () => undefined,
      synced: () => undefined,
      queuedBytes: () => 0,
      drained: () => Promise.resolve(),
      end: (end) => {
        ended();
        close();
        if (end.type === 'refused') checker.refused(node, claim, end);
      },
    };
    await this.#send(node, claim, async (_services, context) => {
      const target = { type: 'prefix', bytes: Buffer.from(claim.grant.prefix) } as const;
      const endsWithinMs = recheckMs + timerSlackMs;
      const begin = (): WatchSink => {
        ended = streams.opened({ kind: 'watch', node, claim, endsWithinMs });
        return sink;
      };
      const outcome = await node.watch({ target, from: undefined, begin }, context);
      assert(outcome !== undefined, 'a node that runs a request is up');
      if (outcome.type === 'watching') close = outcome.close;
      else ended();
      return outcome;
    });
  }

  /** Takes a lock with its lease, and begins to wait for the same lock with another. The grant covers the lock's keys. */
  async waitForLock(claim: KeyClaim): Promise<void> {
    const { simulation, streams, recheckMs } = this.#options;
    const lease = this.#lease;
    if (lease === undefined) return;
    const node = this.#readyNode();
    const lock = { name: claim.grant.prefix, value, stay: false };
    await this.#send(node, claim, ({ kv }, context) => kv.locks.acquire({ ...lock, lease, waitMs: 0 }, context));
    const endsWithinMs = recheckMs + timerSlackMs + lockSteps * simulation.swarm.requestTimeoutMs;
    this.#send(node, claim, ({ kv }, context) => {
      const ended = streams.opened({ kind: 'lock wait', node, claim, endsWithinMs });
      return kv.locks.acquire({ ...lock, lease: { ttlMs: 3000 }, waitMs: lockWaitMs }, context).finally(ended);
    }).catch(simulation.world.violated);
  }

  #send<Result extends object>(node: SimNode, claim: Claim, request: ServiceRequest<Result>) {
    return this.#options.calls.send({ node, claim, permission: 'token', request });
  }

  #readyNode(): SimNode {
    return pickReady(this.#options.random, this.#options.simulation.nodes);
  }
}

export function get(kv: KvService, key: Buffer, context: RequestContext): Promise<KeyOutcome> {
  return outcomeOf((caller) => kv.get(key, linearizable, context, caller));
}

function withMemory<Result>(kv: KvService, run: (memory: RequestMemory) => Promise<Result>): Promise<Result> {
  const memory = new RequestMemory(kv.memory);
  return run(memory).finally(() => memory.finish(0));
}
