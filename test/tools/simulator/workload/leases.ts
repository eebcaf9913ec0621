/**
 * Clients that grant a lease, attach keys of any partition, overwrite some with `keepLease` or without the lease, renew
 * it close to its deadline, and then revoke or abandon it. Each key is written by one client, so every result can be
 * checked exactly.
 */
import type { PutOperation } from '../../../../src/core/kv/commands/put.ts';
import { formatLeaseId, type LeaseId } from '../../../../src/core/kv/leases.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import { isRefusal } from '../../../../src/server/service/refusal.ts';
import { linearizable } from '../../../../src/server/service/stale-reads.ts';
import type { Swarm } from '../swarm.ts';
import type { SimTrace } from '../trace.ts';
import { Violation } from '../violation.ts';
import type { SimNode } from '../world/sim-node.ts';
import { call, outcomeOf, pickReady, sleep } from './client.ts';
import { clientContext } from './context.ts';
import type { ServiceCallOptions } from './service-call.ts';

export interface LeaseClientsOptions extends ServiceCallOptions {
  readonly trace: SimTrace;
  readonly nodes: readonly SimNode[];
  readonly swarm: Pick<Swarm, 'requestTimeoutMs' | 'clockDrift'>;
}

interface HeldLease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** The lease cannot have expired before this true time, clock drift aside. */
  safeUntil: number;
  readonly keys: string[];
}

const clients = 2;
/** A renewal is sent within this time of the deadline, so that it races with the expiry. */
const raceMs = 40;
/** Log time has whole milliseconds. */
const roundingMs = 5;

export class LeaseClients {
  granted = 0;
  readonly #options: LeaseClientsOptions;
  /** Every key, and whether an acknowledged write detached it. */
  readonly #keys = new Map<string, boolean>();
  #stopped = false;

  constructor(options: LeaseClientsOptions) {
    this.#options = options;
  }

  start(): void {
    for (let client = 0; client < clients; client += 1) this.#run().catch(this.#options.violated);
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Names a key that has outlived its lease or cannot be read. Throws a Violation if a detached key is gone. */
  async leftover(): Promise<string | undefined> {
    for (const key of this.#keys.keys()) {
      if (!(await this.#isClean(key))) return key;
      this.#keys.delete(key);
    }
    return undefined;
  }

  async #run(): Promise<void> {
    const { random, scheduler, trace } = this.#options;
    for (await this.#sleep(0); !this.#stopped; await this.#sleep(random.between(100, 1500))) {
      const [ttlMs, sentAt, near] = [random.whole(1000, 2500), scheduler.now(), Buffer.from(random.hex(4))];
      const lease = await this.#call((kv) => kv.leases.grant({ ttlMs, near }, this.#context()));
      if (lease?.type !== 'lease') continue;
      this.granted += 1;
      trace.text(`lease ${formatLeaseId(lease.id)}`);
      await this.#use({ id: lease.id, ttlMs, safeUntil: sentAt + ttlMs, keys: [] });
    }
  }

  async #use(held: HeldLease): Promise<void> {
    const { random, scheduler } = this.#options;
    for (let count = random.whole(1, 3); count > 0; count -= 1) await this.#attach(held);
    for (let count = random.whole(0, 2); count > 0 && !this.#stopped; count -= 1) {
      const beforeMs = random.chance(0.6) ? random.between(-raceMs, raceMs) : held.ttlMs / 2;
      await this.#sleep(held.safeUntil - beforeMs - scheduler.now());
      if (await this.#hasEndedOnRenewal(held)) return this.#checkEnded(held);
      // A renewal that was acknowledged must hold, even if the expiry was proposed before it was applied.
      await this.#sleep(random.between(0, 200));
      this.#checkNotEarly(held, await this.#call((kv) => kv.leases.get(held.id, this.#context())));
    }
    if (random.chance(0.5)) return;
    held.safeUntil = -Infinity;
    const revoking = this.#sleep(random.between(0, 30)).then(() =>
      this.#call((kv) => kv.leases.revoke(held.id, this.#context())),
    );
    const [revoked] = await Promise.all([revoking, this.#attach(held)]);
    if (revoked?.type !== 'revoked') return;
    for (const key of held.keys) {
      if ((await this.#read(key)) === 'leased') throw violation(held, `kept ${key} after it was revoked`);
    }
    if (await this.#attach(held)) throw violation(held, 'accepted a key after it was revoked');
    await this.#checkEnded(held);
  }

  /** Returns whether the put was acknowledged. */
  async #attach(held: HeldLease): Promise<boolean> {
    const key = `leased-${formatLeaseId(held.id)}-${held.keys.length}`;
    held.keys.push(key);
    this.#keys.set(key, false);
    if (!(await this.#put(key, 'leased', { lease: held.id }))) return false;
    const { random } = this.#options;
    const detaches = random.chance(0.3);
    // After an unknown outcome, the next write could be applied before or after this one.
    if (detaches && !(await this.#put(key, 'detached', {}))) return true;
    this.#keys.set(key, detaches);
    // The key must end as it would have without this write. The condition keeps it from creating a deleted key again.
    const keeping = { keepLease: true, conditions: { ...unconditional, match: 'any' } } as const;
    if (random.chance(0.4)) await this.#put(key, detaches ? 'detached' : 'leased', keeping);
    return true;
  }

  async #hasEndedOnRenewal(held: HeldLease): Promise<boolean> {
    const sentAt = this.#options.scheduler.now();
    const results = await this.#call((kv) => kv.leases.keepAlive([held.id], this.#context()));
    const result = Array.isArray(results) ? results[0] : results;
    if (result?.type === 'lease') held.safeUntil = Math.max(held.safeUntil, sentAt + held.ttlMs);
    return this.#checkNotEarly(held, result);
  }

  /** Returns whether the result says that the lease has ended. The allowance for drift is that of `LogClockChecker`. */
  #checkNotEarly(held: HeldLease, result: object | undefined): boolean {
    if (!isRefusal(result) || result.code !== 'lease_not_found') return false;
    const now = this.#options.scheduler.now();
    const earlyMs = held.safeUntil - now;
    if (earlyMs <= 2 * this.#options.swarm.clockDrift * now + roundingMs) return true;
    throw violation(held, `ended ${Math.round(earlyMs)} ms before its deadline`);
  }

  async #checkEnded(held: HeldLease): Promise<void> {
    const results = await this.#call((kv) => kv.leases.keepAlive([held.id], this.#context()));
    if (Array.isArray(results) && results[0]?.type === 'lease') throw violation(held, 'was renewed after it had ended');
  }

  async #isClean(key: string): Promise<boolean> {
    const value = await this.#read(key);
    if (this.#keys.get(key) === true && value !== undefined && value !== 'detached') {
      throw new Violation('leases', `${key} was written without its lease, but is ${value}`);
    }
    return value === 'absent' || value === 'detached';
  }

  async #put(key: string, value: 'leased' | 'detached', options: Partial<PutOperation>): Promise<boolean> {
    const operation: PutOperation = {
      type: 'put',
      key: Buffer.from(key),
      value: Buffer.from(value),
      contentType: '',
      ttlMs: 0,
      conditions: unconditional,
      ...options,
    };
    const outcome = await this.#call((kv) => outcomeOf((caller) => kv.write(operation, this.#context(), caller)));
    return outcome?.type === 'done' && outcome.result.type === 'put';
  }

  /** Undefined if the read failed. */
  async #read(key: string): Promise<string | undefined> {
    const outcome = await this.#call((kv) =>
      outcomeOf((caller) => kv.get(Buffer.from(key), linearizable, this.#context(), caller)),
    );
    if (outcome?.type !== 'value') return undefined;
    return outcome.record === undefined ? 'absent' : Buffer.from(outcome.record.value).toString();
  }

  /** Undefined without a response. */
  #call<Result>(run: (kv: KvService) => Promise<Result>): Promise<Result | undefined> {
    const { random, nodes, swarm } = this.#options;
    return call(this.#options, { node: pickReady(random, nodes), waitMs: 2 * swarm.requestTimeoutMs, run });
  }

  #context(): ReturnType<typeof clientContext> {
    return clientContext(this.#options.swarm.requestTimeoutMs);
  }

  #sleep(ms: number): Promise<void> {
    return sleep(this.#options.scheduler, ms);
  }
}

function violation({ id }: HeldLease, what: string): Violation {
  return new Violation('leases', `lease ${formatLeaseId(id)} ${what}`);
}
