/**
 * A client whose transactions put keys of several partitions with TTLs and leases, and delete them. Scans, atomic reads
 * and the end of the lease race with those transactions. Each round uses a new group of keys and a `GroupChecker`.
 */
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import type { LeaseId } from '../../../../src/core/kv/leases.ts';
import { unconditional, type ValueRecord } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Layout } from '../../../../src/server/service/layout.ts';
import { partitionsOfKey } from '../../../../src/server/service/scan/mark.ts';
import { GroupChecker, type FoundKey, type GroupPut } from '../checkers/group-checker.ts';
import { Violation } from '../violation.ts';
import { call, pickReady, prefixQuery, sleep } from './client.ts';
import { clientContext } from './context.ts';
import type { ServiceCall } from './service-call.ts';
import { sendOnce, type TransactionWorkloadOptions } from './transactions.ts';

export interface GroupClientOptions extends TransactionWorkloadOptions {
  readonly clockDrift: number;
  readonly partitionOf: (key: Uint8Array) => PartitionId;
}

interface Group {
  readonly prefix: string;
  readonly checker: GroupChecker;
  lease: LeaseId | undefined;
}

const disturbedShare = 0.25;
/** Log time has whole milliseconds, and reaches a new leader with the delay of a heartbeat. */
const slackMs = 250;

export class GroupClient {
  transactions = 0;
  readonly #options: GroupClientOptions;
  /** The groups that still need their final scan. */
  readonly #groups = new Set<Group>();
  #rounds = 0;
  #stopped = false;

  constructor(options: GroupClientOptions) {
    this.#options = options;
  }

  async run(): Promise<void> {
    const { scheduler, random } = this.#options;
    while (!this.#stopped) {
      await sleep(scheduler, random.between(100, 1000));
      await this.#round();
    }
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Scans each group a last time. Names one that cannot be read or still has a key with a TTL or a lease. */
  async leftover(): Promise<string | undefined> {
    for (const group of this.#groups) {
      const found = await this.#scan(group);
      if (found === undefined) return `${group.prefix} cannot be scanned`;
      const [key, { value = '' } = {}] = [...found].find(([, { value }]) => !value.startsWith('permanent')) ?? [];
      if (key !== undefined) return `${key} outlives its TTL or lease: ${value}`;
      this.#groups.delete(group);
    }
    return undefined;
  }

  async #round(): Promise<void> {
    const { scheduler, random, violated } = this.#options;
    this.#rounds += 1;
    const prefix = `group-${this.#rounds}/`;
    const group: Group = {
      prefix,
      checker: new GroupChecker(['a', 'b', 'c'].map((name) => prefix + name)),
      lease: undefined,
    };
    this.#groups.add(group);
    await this.#grantLease(group);
    const steps = random.whole(2, 4);
    const revokedIn = random.whole(1, 2 * steps);
    for (let step = 1; step <= steps && !this.#stopped; step += 1) {
      const soon = (): Promise<void> => sleep(scheduler, random.magnitude(1, 100));
      if (step === revokedIn)
        soon()
          .then(() => this.#revoke(group))
          .catch(violated);
      if (random.chance(0.4))
        soon()
          .then(() => this.#read(group))
          .catch(violated);
      if (!(await this.#write(group, step))) return;
      // The participants may not have finished yet.
      if (random.chance(0.7)) await this.#read(group);
      await sleep(scheduler, random.magnitude(1, 500));
    }
  }

  /** The lease is never renewed. */
  async #grantLease(group: Group): Promise<void> {
    const { scheduler, random, timeoutMs } = this.#options;
    const [ttlMs, sentAt, near] = [random.whole(1000, 2500), scheduler.now(), Buffer.from(random.hex(4))];
    const lease = await this.#call((kv) => kv.leases.grant({ ttlMs, near }, clientContext(timeoutMs)));
    if (lease?.type !== 'lease') return;
    group.lease = lease.id;
    group.checker.leaseEndsAfter = sentAt + ttlMs;
  }

  async #revoke({ lease, checker }: Group): Promise<void> {
    if (lease === undefined) return;
    checker.leaseEndsAfter = Math.min(checker.leaseEndsAfter, this.#options.scheduler.now());
    const outcome = await this.#call((kv) => kv.leases.revoke(lease, clientContext(this.#options.timeoutMs)));
    if (outcome?.type === 'revoked') checker.isRevoked = true;
  }

  /** Returns false after an unknown outcome. */
  async #write(group: Group, step: number): Promise<boolean> {
    const { random, trace } = this.#options;
    const { checker } = group;
    const writes = random
      .shuffle(checker.keys)
      .slice(0, random.whole(2, 3))
      .map((key) => ({ key, ...this.#drawWrite(group, key, step) }));
    checker.sent(new Map(writes.map(({ key, put }) => [key, put])));
    trace.note(() => `group client sends ${JSON.stringify(writes.map(({ key, put }) => [key, put ?? 'delete']))}`);
    const transaction = transactionOf(writes.map(({ operation }) => operation));
    const disturbs = random.chance(disturbedShare);
    const settled = await sendOnce(this.#options, transaction, { disturbs, idempotencyKey: undefined });
    trace.text(`group ${settled.type}`);
    trace.note(() => `group client's transaction on ${group.prefix}: ${settled.type}`);
    if (settled.type === 'unknown') return false;
    if (settled.type !== 'answered') {
      checker.notApplied();
      return true;
    }
    const { response } = settled;
    if (response.type !== 'done' || response.result.type !== 'transaction') {
      throw new Violation('transactions', `a transaction on ${group.prefix} gave ${JSON.stringify(response)}`);
    }
    for (const [at, result] of response.result.results.entries()) {
      const put = writes[at]?.put;
      if (put !== undefined && result.type === 'put') put.revision = result.revision;
    }
    checker.committed();
    this.transactions += 1;
    return true;
  }

  #drawWrite({ lease }: Group, name: string, step: number): { readonly operation: Operation; readonly put?: GroupPut } {
    const { scheduler, random } = this.#options;
    const key = Buffer.from(name);
    if (random.chance(0.25)) return { operation: { type: 'delete', key, conditions: unconditional } };
    const lifetime = random.pick(['permanent', 'ttl', lease === undefined ? 'ttl' : 'lease'] as const);
    const ttlMs = lifetime === 'ttl' ? Math.round(random.magnitude(10, 3000)) : 0;
    const value = `${lifetime} ${step}`;
    const put = {
      type: 'put',
      key,
      value: Buffer.from(value),
      contentType: '',
      ttlMs,
      conditions: unconditional,
    } as const;
    return {
      operation: lifetime === 'lease' && lease !== undefined ? { ...put, lease } : put,
      put: { value, lifetime, ...(ttlMs > 0 && { expiresAfter: scheduler.now() + ttlMs }) },
    };
  }

  async #read(group: Group): Promise<void> {
    await (this.#options.random.chance(0.6) ? this.#scan(group) : this.#readAtomically(group));
  }

  async #readAtomically({ checker }: Group): Promise<void> {
    const check = checker.beginRead();
    const gets = transactionOf(checker.keys.map((key) => ({ type: 'get', key: Buffer.from(key) })));
    const outcome = await this.#call((kv) => kv.transaction(gets, clientContext(this.#options.timeoutMs)));
    if (outcome?.type !== 'done' || outcome.result.type !== 'transaction') return;
    const found = outcome.result.results.flatMap((result, at) =>
      result.type === 'value' ? [[checker.keys[at] as string, foundKey(result.record)] as const] : [],
    );
    check({ isAtomic: true, found: new Map(found), latestAt: this.#latestAt() });
  }

  /** Undefined if the scan failed. It reads only the group's partitions, which keeps runs with many of them fast. */
  async #scan({ prefix, checker }: Group): Promise<ReadonlyMap<string, FoundKey> | undefined> {
    const { random, timeoutMs } = this.#options;
    const check = checker.beginRead();
    const request = {
      query: prefixQuery(Buffer.from(prefix), random.chance(0.3)),
      limit: undefined,
      consistency: 'latest' as const,
      partitions: (layout: Layout) => [
        ...new Set(checker.keys.flatMap((key) => partitionsOfKey(layout, Buffer.from(key)))),
      ],
    };
    const page = await this.#call((kv, memory) => kv.scanPage(request, clientContext(timeoutMs), memory));
    if (page?.type !== 'page' || page.more) return undefined;
    const found = new Map(page.items.map(({ key, record }) => [Buffer.from(key).toString(), foundKey(record)]));
    check({ isAtomic: false, found, latestAt: this.#latestAt() });
    return found;
  }

  /** The allowance for drift is that of `LogClockChecker`. */
  #latestAt(): number {
    const { scheduler, clockDrift } = this.#options;
    return scheduler.now() * (1 + 2 * clockDrift) + slackMs;
  }

  #call<Result>(run: ServiceCall<Result>['run']): Promise<Result | undefined> {
    const { random, nodes, timeoutMs } = this.#options;
    return call(this.#options, { node: pickReady(random, nodes), waitMs: 2 * timeoutMs, run });
  }
}

function transactionOf(then: readonly Operation[]): TransactionCommand {
  return { type: 'transaction', compare: [], then, otherwise: [] };
}

function foundKey({ value, revision, expiresAt }: ValueRecord): FoundKey {
  return { value: Buffer.from(value).toString(), revision, hasTtl: expiresAt !== 0 };
}
