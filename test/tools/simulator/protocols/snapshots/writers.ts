/** The keys that the readers of `snapshots.ts` read, and the writes that change them. */
import type { Operation } from '../../../../../src/core/kv/commands/operation.ts';
import type { LeaseId } from '../../../../../src/core/kv/leases.ts';
import { unconditional } from '../../../../../src/core/kv/types.ts';
import type { RequestContext } from '../../../../../src/server/service/context.ts';
import { textOf } from '../../checkers/watch-checker.ts';
import { call, pickReady, sleep } from '../../workload/client.ts';
import { clientContext } from '../../workload/context.ts';
import type { ServiceCall } from '../../workload/service-call.ts';
import { sendOnce, type TransactionWorkloadOptions } from '../../workload/transactions.ts';
import type { InstantChecker } from '../../checkers/instant-checker.ts';

/** One range spans all partitions, and one lies in a single one. The keys of the third are written only once. */
export const prefixes = { spread: 'instant/', tagged: '{instant}/', quiet: 'quiet/' } as const;

/** Some are in folders. */
const names = ['a', 'b/1', 'b/2', 'c', 'd', 'e/1', 'e/2', 'e/3', 'f', 'g', 'h', 'i'];

export function keysOf(prefix: string): string[] {
  return names.map((name) => prefix + name);
}

export function isFollowed(key: string): boolean {
  return key.startsWith(prefixes.spread) || key.startsWith(prefixes.tagged) || key.startsWith(prefixes.quiet);
}

const writeKinds = ['transfer', 'transfer', 'rename', 'put', 'expiring', 'touch', 'compare', 'lease'] as const;
const presentMin = 6;
/** In this share of transactions the coordinator stalls or fails, so that keys stay locked. */
const disturbedShare = 0.06;
/** This share of the expiring keys is renewed by such a transaction, so that the old TTL may end under its lock. */
const overdueShare = 0.4;
/** No TTL outlasts the run, because it would keep its partition from idling. */
const ttlMsMax = 3000;

export class SnapshotWriters {
  readonly #options: TransactionWorkloadOptions;
  readonly #checker: Pick<InstantChecker, 'has'>;
  #lease: LeaseId | undefined;
  #written = 0;

  constructor(options: TransactionWorkloadOptions, checker: Pick<InstantChecker, 'has'>) {
    this.#options = options;
    this.#checker = checker;
  }

  /** Writes the keys that are missing, each by itself. */
  async fill(prefix: string): Promise<void> {
    const puts = keysOf(prefix).flatMap((key) => (this.#checker.has(key) ? [] : this.#put(key)));
    if (puts.length > 0) await this.#call((kv, memory) => kv.batch(puts, this.#context(), memory));
  }

  /** Writes until `isWanted` turns false or `writesMax` is reached. */
  async keepWriting(prefix: string, { writesMax, pauseMs, isWanted }: WriteSpell): Promise<void> {
    const { scheduler, random } = this.#options;
    // Mostly one kind, so that no other change makes a reader's check fail.
    const usual = random.pick(writeKinds);
    for (let left = writesMax; left > 0 && isWanted(); left -= 1) {
      await sleep(scheduler, random.exponential(pauseMs));
      const kind = random.chance(0.7) ? usual : random.pick(writeKinds);
      if (kind === 'lease' && (this.#lease === undefined || random.chance(0.3))) await this.#replaceLease();
      const writes = this.#draw(prefix, kind);
      await this.#send(writes, random.chance(disturbedShare));
      if (kind !== 'expiring' || !random.chance(overdueShare)) continue;
      const touches = writes.map(
        ({ key }) => ({ type: 'touch', key, conditions: unconditional, ttlMs: ttlMsMax }) as const,
      );
      await this.#send(touches, true);
    }
  }

  async #send(then: readonly Operation[], disturbs: boolean): Promise<void> {
    const { trace } = this.#options;
    const transaction = { type: 'transaction', compare: [], then, otherwise: [] } as const;
    const { type } = await sendOnce(this.#options, transaction, { disturbs, idempotencyKey: undefined });
    trace.text(`snapshot writer ${type}`);
    trace.note(() => `snapshot writer's ${then.map((one) => `${one.type} ${textOf(one.key)}`).join(', ')}: ${type}`);
  }

  /** It looks at the current state only to choose keys that make the write matter. */
  #draw(prefix: string, kind: (typeof writeKinds)[number]): Operation[] {
    const { random } = this.#options;
    const keys = random.shuffle(keysOf(prefix));
    const present = keys.filter((key) => this.#checker.has(key));
    const absent = keys.filter((key) => !this.#checker.has(key));
    if (present.length < presentMin) return absent.slice(0, presentMin).map((key) => this.#put(key));
    const some = present.slice(0, random.whole(1, 3));
    const ttlMs = (): number => Math.round(random.magnitude(5, ttlMsMax));
    const lease = this.#lease;
    switch (kind) {
      case 'transfer':
        return present.slice(0, random.whole(2, 4)).map((key) => this.#put(key));
      case 'rename':
        return [{ type: 'delete', ...target(some[0] as string) }, ...absent.slice(0, 1).map((key) => this.#put(key))];
      case 'put':
        return [this.#put(keys[0] as string)];
      case 'expiring':
        return some.map((key) => ({ ...this.#put(key), ttlMs: ttlMs() }));
      case 'touch':
        return some.map((key) => ({ type: 'touch', ...target(key), ttlMs: ttlMs() }));
      case 'compare':
        // Locks keys that it does not write, and which may expire meanwhile.
        return [this.#put(present.at(-1) as string), ...some.map((key) => ({ type: 'get', ...target(key) }) as const)];
      case 'lease':
        return some.map((key) => ({ ...this.#put(key), ...(lease && { lease }) }));
    }
  }

  /** A lease is never renewed, so it ends soon even if it is not revoked. */
  async #replaceLease(): Promise<void> {
    const { random } = this.#options;
    const old = this.#lease;
    const request = { ttlMs: random.whole(1000, ttlMsMax), near: Buffer.from(random.hex(4)) };
    const granted = await this.#call((kv) => kv.leases.grant(request, this.#context()));
    this.#lease = granted?.type === 'lease' ? granted.id : undefined;
    if (old !== undefined && random.chance(0.5)) void this.#call((kv) => kv.leases.revoke(old, this.#context()));
  }

  #put(key: string): Extract<Operation, { type: 'put' }> {
    this.#written += 1;
    return { type: 'put', ...target(key), value: Buffer.from(String(this.#written)), contentType: '', ttlMs: 0 };
  }

  #call<Result>(run: ServiceCall<Result>['run']): Promise<Result | undefined> {
    const { random, nodes, timeoutMs } = this.#options;
    return call(this.#options, { node: pickReady(random, nodes), waitMs: 2 * timeoutMs, run });
  }

  #context(): RequestContext {
    return clientContext(this.#options.timeoutMs);
  }
}

export interface WriteSpell {
  readonly writesMax: number;
  /** The mean pause before each write. */
  readonly pauseMs: number;
  readonly isWanted: () => boolean;
}

function target(key: string): Pick<Extract<Operation, { type: 'delete' }>, 'key' | 'conditions'> {
  return { key: Buffer.from(key), conditions: unconditional };
}
