/**
 * Tokens take leases with keys and locks, and an operator lists them and revokes all leases of one token. The listings
 * must show exactly what is held (`holdings.ts`), across pages, nodes and splits. A revocation by owner ends all earlier
 * leases of that owner and no other, and succeeds only once their keys are deleted and their locks released.
 *
 * One client makes all the calls in sequence, so no lease changes its state in the model during a listing.
 */
import { leaseTtlMsMax } from '../../../../../src/api/limits.ts';
import { unconditional } from '../../../../../src/core/kv/types.ts';
import { anonymous } from '../../../../../src/server/service/access.ts';
import type { RequestContext } from '../../../../../src/server/service/context.ts';
import type { KvService } from '../../../../../src/server/service/kv-service.ts';
import { formatLeaseId, type Lease, type LeaseId } from '../../../../../src/server/service/leases/leases.ts';
import type { LockState } from '../../../../../src/server/service/locks/inspection.ts';
import { contenderKey } from '../../../../../src/server/service/locks/names.ts';
import { linearizable } from '../../../../../src/server/service/stale-reads.ts';
import { textOf } from '../../checkers/watch-checker.ts';
import type { Happened } from '../../counters.ts';
import type { Random } from '../../random.ts';
import type { Simulation, ProtocolHooks } from '../../simulation-parts.ts';
import { call, outcomeOf, pickReady, sleep } from '../../workload/client.ts';
import { clientContext } from '../../workload/context.ts';
import type { Protocol } from '../protocol.ts';
import { checkCount, checkKeyList, checkLeaseList, checkLockList, type Holding } from './holdings.ts';

export const listings: Protocol = {
  seedShare: 0.25,
  create: (simulation, random) => new ListingClient(simulation, random),
};

const namePrefix = 'listed-';
const stepEveryMs = 500;
/** The owners that take leases at one time. */
const ownersAtOnce = 2;
/** With this many leases that may be live, the next step revokes some. That keeps the listings short. */
const holdingsMax = 6;

class ListingClient implements ProtocolHooks {
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #holdings: Holding[] = [];
  /** An owner is replaced before its revocation, because a delayed attempt would also end its later leases. */
  readonly #owners: string[];
  readonly #counts = { leaseListings: 0, ownersRevoked: 0 };
  #stopped = false;

  constructor(simulation: Simulation, random: Random) {
    this.#simulation = simulation;
    this.#random = random;
    this.#owners = Array.from({ length: ownersAtOnce }, () => random.hex(16));
  }

  start(): void {
    this.#run().catch(this.#simulation.world.violated);
  }

  stop(): void {
    this.#stopped = true;
  }

  counters(): Partial<Happened> {
    return this.#counts;
  }

  async #run(): Promise<void> {
    const random = this.#random;
    const reads = [() => this.#listLeases(), () => this.#listLocks(), () => this.#listKeys()];
    while (!this.#stopped) {
      const open = this.#holdings.filter(({ state }) => state !== 'ended');
      if (open.length >= random.whole(2, holdingsMax)) await this.#revokeAll(random.pick(open).owner);
      else await this.#grant(random.pick(this.#owners));
      await sleep(this.#simulation.world.scheduler, random.exponential(stepEveryMs));
      await random.pick(reads)();
      await sleep(this.#simulation.world.scheduler, random.exponential(stepEveryMs));
    }
  }

  async #grant(owner: string): Promise<void> {
    const random = this.#random;
    const wanted = { ttlMs: leaseTtlMsMax, near: random.chance(0.5) ? Buffer.from(random.hex(4)) : undefined };
    const lease = await this.#call((kv, context) => kv.leases.grant(wanted, context), owner);
    if (lease?.type !== 'lease') return;
    const holding: Holding = { id: lease.id, owner, state: 'live', keys: new Map() };
    this.#holdings.push(holding);
    for (let count = random.whole(0, 2); count > 0; count -= 1) await this.#attach(holding);
    if (random.chance(0.5)) await this.#lock(holding);
  }

  async #attach({ id: lease, owner, keys }: Holding): Promise<void> {
    const key = Buffer.from(`${namePrefix}${formatLeaseId(lease)}-${keys.size}`);
    const put = { type: 'put', key, value: key, contentType: '', ttlMs: 0, conditions: unconditional, lease } as const;
    const outcome = await this.#call((kv, context) => outcomeOf((caller) => kv.write(put, context, caller)), owner);
    keys.set(textOf(key), outcome?.type === 'done' && outcome.result.type === 'put');
  }

  async #lock(holding: Holding): Promise<void> {
    const name = namePrefix + formatLeaseId(holding.id);
    const request = { name, lease: holding.id, value: Buffer.alloc(0), waitMs: 0, stay: false };
    const grant = await this.#call((kv, context) => kv.locks.acquire(request, context), holding.owner);
    holding.keys.set(textOf(contenderKey(name, formatLeaseId(holding.id))), grant?.type === 'granted');
    if (grant?.type === 'granted') holding.lock = { name, token: grant.token };
  }

  async #revokeAll(owner: string): Promise<void> {
    if (this.#owners.includes(owner)) this.#owners[this.#owners.indexOf(owner)] = this.#random.hex(16);
    const own = this.#holdings.filter((holding) => holding.owner === owner);
    for (const holding of own) holding.state = 'ending';
    let after: LeaseId | undefined;
    do {
      const revoked = await this.#call((kv, context) => kv.leases.revokeAll({ owner, after }, context));
      if (revoked?.type !== 'revoked') return;
      after = revoked.last;
    } while (after !== undefined);
    for (const holding of own) holding.state = 'ended';
    this.#counts.ownersRevoked += 1;
    await Promise.all(own.flatMap((holding) => Array.from(holding.keys, (entry) => this.#readKey(holding, ...entry))));
  }

  /** A put without an acknowledgement may still race with the end of its lease. */
  async #readKey(holding: Holding, key: string, isAcknowledged: boolean): Promise<void> {
    if (!isAcknowledged) return;
    const outcome = await this.#call((kv, context) =>
      outcomeOf((caller) => kv.get(Buffer.from(key, 'latin1'), linearizable, context, caller)),
    );
    if (outcome?.type === 'value') checkCount(holding, `its key ${key} is read`, outcome.record === undefined ? 0 : 1);
  }

  async #listLeases(): Promise<void> {
    const listed: Lease[] = [];
    let after: LeaseId | undefined;
    do {
      const limit = this.#random.whole(1, holdingsMax);
      const page = await this.#call((kv, context) => kv.leases.list({ limit, after }, context));
      if (page?.type !== 'page') return;
      listed.push(...page.leases);
      after = page.last;
    } while (after !== undefined);
    checkLeaseList(this.#holdings, listed);
    this.#counts.leaseListings += 1;
  }

  async #listLocks(): Promise<void> {
    const listed: LockState[] = [];
    let cursor: string | undefined;
    do {
      const limit = this.#random.whole(1, 3);
      const page = await this.#call((kv, context) => kv.locks.list({ prefix: namePrefix, limit, cursor }, context));
      if (page?.type !== 'page') return;
      listed.push(...page.locks);
      cursor = page.cursor;
    } while (cursor !== undefined);
    checkLockList(this.#holdings, listed);
    this.#counts.leaseListings += 1;
  }

  async #listKeys(): Promise<void> {
    if (this.#holdings.length === 0) return;
    const holding = this.#random.pick(this.#holdings.slice(-holdingsMax));
    const lease = await this.#call((kv, context) => kv.leases.getWithKeys(holding.id, context));
    if (lease === undefined || (lease.type === 'refused' && lease.code !== 'lease_not_found')) return;
    checkKeyList(holding, lease.type === 'lease' ? lease.keys : undefined);
    this.#counts.leaseListings += 1;
  }

  /** Undefined without a response, and once the client has stopped. */
  async #call<Result extends { readonly type: string }>(
    send: (kv: KvService, context: RequestContext) => Promise<Result>,
    owner = '',
  ): Promise<Result | undefined> {
    if (this.#stopped) return undefined;
    const { world, swarm, nodes } = this.#simulation;
    const random = this.#random;
    const context = { ...clientContext(swarm.requestTimeoutMs), principal: { ...anonymous, id: owner } };
    const node = pickReady(random, nodes);
    const run = (kv: KvService): Promise<Result> => send(kv, context);
    const result = await call({ ...world, random }, { node, waitMs: 2 * swarm.requestTimeoutMs, run });
    world.trace.text(`listings ${result?.type}`);
    return result;
  }
}
