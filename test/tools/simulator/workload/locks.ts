/**
 * Contenders for one lock, whose holder raises a counter with a fenced write. Some give up, disconnect, revoke their
 * lease or stop renewing it while they wait. Some holders pause for longer than their lease, or never release.
 */
import { unconditional } from '../../../../src/core/kv/types.ts';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import { formatLeaseId, type LeaseId } from '../../../../src/server/service/leases/leases.ts';
import type { Grant } from '../../../../src/server/service/locks/acquisition.ts';
import type { AcquireRequest } from '../../../../src/server/service/locks/locks.ts';
import { isRefusal } from '../../../../src/server/service/refusal.ts';
import { LockChecker } from '../checkers/lock-checker.ts';
import type { SimTrace } from '../trace.ts';
import { Violation } from '../violation.ts';
import type { SimNode } from '../world/sim-node.ts';
import { call, outcomeOf, sleep } from './client.ts';
import { clientContext } from './context.ts';
import type { ServiceCallOptions } from './service-call.ts';

export interface LockClientsOptions extends ServiceCallOptions {
  readonly trace: SimTrace;
  readonly nodes: readonly SimNode[];
  readonly timeoutMs: number;
}

interface ContenderLease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  renews: boolean;
  ended: boolean;
}

const name = 'sim';
const counterKey = Buffer.from(`{${name}}/counter`);
const contenders = 4;
const thinkMs = 600;
const waitMsMax = 2000;
/** Requests are held back and sent to one node at this interval, so that some arrive together. */
const beatMs = 200;
/** The mean time between races for a new lock, and the TTL of their leases. */
const raceEveryMs = 2000;
const raceTtlMs = 2000;

export class LockClients {
  readonly checker = new LockChecker();
  readonly #options: LockClientsOptions;
  #stopped = false;
  #beat: { readonly at: number; readonly node: SimNode } | undefined;

  constructor(options: LockClientsOptions) {
    this.#options = options;
  }

  start(): void {
    const { random, violated } = this.#options;
    const contend = async (): Promise<void> => {
      while (!this.#stopped) {
        await this.#sleep(random.exponential(thinkMs));
        await (random.chance(0.3) ? this.contendOnce() : this.#contendWithLease());
      }
    };
    for (let count = 0; count < contenders; count += 1) contend().catch(violated);
    this.#raceForNewLocks().catch(violated);
  }

  stop(): void {
    this.#stopped = true;
  }

  /** One request, for which the node grants the lease. Returns whether it got the lock. */
  async contendOnce(): Promise<boolean> {
    const grant = await this.#acquire({ lease: { ttlMs: this.#drawTtl() }, stay: false });
    if (typeof grant !== 'object') return false;
    await this.#hold(grant, this.#keepAlive(grant.lease));
    return true;
  }

  /** A leader grants a lock that seems free without a copy of its queue, but the main lock is rarely free. */
  async #raceForNewLocks(): Promise<void> {
    const { random, scheduler, nodes, timeoutMs } = this.#options;
    for (let race = 0; ; race += 1) {
      await this.#sleep(random.exponential(raceEveryMs));
      if (this.#stopped) return;
      const lease = { ttlMs: raceTtlMs };
      const request = { name: `race-${race}`, lease, value: Buffer.alloc(0), waitMs: 1, stay: false };
      // No lease can have expired by then, whatever the drift of the clocks.
      const heldUntil = scheduler.now() + raceTtlMs / 2;
      const wins = async (node: SimNode): Promise<boolean> => {
        await this.#sleep(random.exponential(beatMs / 10));
        const outcome = await this.#call((kv) => kv.locks.acquire(request, clientContext(timeoutMs)), node);
        return outcome?.type === 'granted' && scheduler.now() < heldUntil;
      };
      const holders = (await Promise.all(nodes.map(wins))).filter(Boolean).length;
      if (holders > 1) throw new Violation('locks', `${request.name} has ${holders} holders`);
    }
  }

  async #contendWithLease(): Promise<void> {
    const { random, scheduler, timeoutMs } = this.#options;
    const wanted = { ttlMs: this.#drawTtl(), near: random.chance(0.7) ? counterKey : undefined };
    const lease = await this.#call((kv) => kv.leases.grant(wanted, clientContext(timeoutMs)));
    if (lease === undefined || isRefusal(lease)) return;
    const tenure = this.#keepAlive(lease);
    if (random.chance(0.15)) tenure.renews = false;
    else if (random.chance(0.15)) scheduler.after(random.between(0, waitMsMax), () => void this.#revoke(tenure));
    let outcome: Grant | 'again' | 'over' = 'again';
    while (outcome === 'again' && !this.#stopped) {
      const stay = random.chance(0.8);
      outcome = await this.#acquire({ lease: lease.id, stay });
      if (outcome === 'again' && !stay) outcome = 'over';
    }
    if (typeof outcome === 'object') await this.#hold(outcome, tenure);
    tenure.renews = false;
  }

  async #acquire(request: Pick<AcquireRequest, 'lease' | 'stay'>): Promise<Grant | 'again' | 'over'> {
    const { random, scheduler, trace, timeoutMs } = this.#options;
    const node = await this.#nextBeat();
    const waitMs = random.chance(0.15) ? 0 : random.whole(1, waitMsMax);
    const goneAfterMs = random.chance(0.1) ? random.between(0, waitMs) : undefined;
    const onClientGone = (stop: () => void): (() => void) =>
      goneAfterMs === undefined
        ? () => undefined
        : scheduler.after(goneAfterMs, () =>
            node.run(() => {
              scheduler.maySettlePromises();
              stop();
            }),
          );
    const fullRequest = { ...request, name, waitMs, value: Buffer.alloc(0), onClientGone };
    const sentAt = scheduler.now();
    const outcome = await this.#call((kv) => kv.locks.acquire(fullRequest, clientContext(timeoutMs)), node, waitMs);
    if (outcome === undefined) return 'again';
    if (isRefusal(outcome)) return outcome.code === 'lease_not_found' ? 'over' : 'again';
    const lease = formatLeaseId(outcome.lease.id);
    trace.text(`lock ${outcome.token}`);
    trace.note(() => `lease ${lease} was granted the lock by ${node.nodeId}, with token ${outcome.token}`);
    this.checker.granted({ lease, token: outcome.token, sentAt, receivedAt: scheduler.now() });
    return outcome;
  }

  async #hold(grant: Grant, tenure: ContenderLease): Promise<void> {
    const { random, timeoutMs } = this.#options;
    const count = await this.#readCounter();
    const pauses = random.chance(0.1);
    if (pauses) tenure.renews = false;
    await this.#sleep(pauses ? random.between(0, 2 * tenure.ttlMs) : random.exponential(300));
    if (count !== undefined) await this.#writeCounter(grant, count + 1);
    tenure.renews = false;
    if (random.chance(0.1)) return;
    const release = { name, lease: formatLeaseId(tenure.id), token: grant.token };
    await this.#call((kv) => kv.locks.release(release, clientContext(timeoutMs)));
  }

  async #readCounter(): Promise<number | undefined> {
    const { scheduler, timeoutMs } = this.#options;
    const sentAt = scheduler.now();
    const outcome = await this.#call((kv) =>
      outcomeOf((caller) =>
        kv.get(counterKey, { level: 'linearizable', stalenessMsMax: 0 }, clientContext(timeoutMs), caller),
      ),
    );
    if (outcome?.type !== 'value') return undefined;
    const count = Number(Buffer.from(outcome.record?.value ?? []).toString());
    this.checker.counterRead(count, sentAt);
    return count;
  }

  async #writeCounter({ key, token }: Grant, count: number): Promise<void> {
    const { scheduler, timeoutMs } = this.#options;
    const fence = { key, revision: token, exists: undefined, version: undefined, value: undefined };
    const value = Buffer.from(String(count));
    const put = { type: 'put', key: counterKey, value, contentType: '', ttlMs: 0, conditions: unconditional } as const;
    const transaction = { type: 'transaction', compare: [fence], then: [put], otherwise: [] } as const;
    const sentAt = scheduler.now();
    const outcome = await this.#call((kv) => kv.transaction(transaction, clientContext(timeoutMs)));
    if (outcome?.type !== 'done' || outcome.result.type !== 'transaction' || !outcome.result.succeeded) return;
    this.checker.counted({ token, count, sentAt, receivedAt: scheduler.now() });
  }

  /** Renews the lease while the contender wants to, and afterwards reads it, to learn when it has ended. */
  #keepAlive({ id, ttlMs }: Pick<ContenderLease, 'id' | 'ttlMs'>): ContenderLease {
    const { timeoutMs, violated } = this.#options;
    const tenure = { id, ttlMs, renews: true, ended: false };
    const follow = async (): Promise<void> => {
      while (!tenure.ended && !this.#stopped) {
        await this.#sleep(ttlMs / 3);
        const found = await this.#call(async ({ leases }) => {
          const context = clientContext(timeoutMs);
          return tenure.renews ? [await leases.keepAlive([id], context)].flat()[0] : leases.get(id, context);
        });
        if (isRefusal(found) && found.code === 'lease_not_found') this.#ended(tenure);
      }
    };
    follow().catch(violated);
    return tenure;
  }

  async #revoke(tenure: ContenderLease): Promise<void> {
    const outcome = await this.#call((kv) => kv.leases.revoke(tenure.id, clientContext(this.#options.timeoutMs)));
    if (outcome?.type === 'revoked') this.#ended(tenure);
  }

  #ended(tenure: ContenderLease): void {
    tenure.ended = true;
    this.checker.leaseEnded(formatLeaseId(tenure.id), this.#options.scheduler.now());
  }

  #drawTtl(): number {
    return this.#options.random.whole(1000, 2000);
  }

  async #nextBeat(): Promise<SimNode> {
    const { scheduler, random, nodes } = this.#options;
    const now = scheduler.now();
    if (this.#beat === undefined || this.#beat.at <= now) this.#beat = { at: now + beatMs, node: random.pick(nodes) };
    const { at, node } = this.#beat;
    await this.#sleep(at - now);
    return node;
  }

  /** Undefined if there is no response. It uses the node's own service, whose waiters share their copy of the queue. */
  #call<Result>(
    run: (kv: KvService) => Promise<Result>,
    node = this.#options.random.pick(this.#options.nodes),
    waitMs = 0,
  ): Promise<Result | undefined> {
    const { timeoutMs } = this.#options;
    const request = { node, waitMs: waitMs + 2 * timeoutMs, run: (kv: KvService) => run(node.kv() ?? kv) };
    return call(this.#options, request);
  }

  #sleep(ms: number): Promise<void> {
    return sleep(this.#options.scheduler, ms);
  }
}
