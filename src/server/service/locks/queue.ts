/**
 * A node's copy of a lock's queue. One watch keeps it current for all of the node's waiters, so a hand-off needs no
 * scan, and a change wakes only the waiters of the changed key and of the first key.
 *
 * Safety: the copy may lag, but it is the exact state at some committed position. Revisions only rise, so once a key is
 * first in the copy, no earlier key exists or will exist. Whether the key itself still exists needs a read.
 */
import { asBuffer } from '../../../base/bytes.ts';
import { isQuotaRefusal } from '../../../cluster/scheduler/quotas.ts';
import type { Change } from '../../../core/kv/changes.ts';
import { anonymous } from '../access.ts';
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, type RequestContext } from '../context.ts';
import { refusalOf } from '../leases/partitions.ts';
import type { MemoryBudget } from '../memory-budget.ts';
import { refusal, type Refusal } from '../refusal.ts';
import type { WatchOutcome } from '../watch/hub.ts';
import { listingReader } from '../watch/listing-reader.ts';
import type { WatchEnd, WatchSink } from '../watch/watcher.ts';

/** A contender's key and the revision that created it, which is also its fencing token. */
export interface ContenderPosition {
  readonly key: Buffer;
  readonly revision: number;
}

/** `unseen`: the copy has not reached the place's revision. `gone`: its key was deleted or rewritten. */
export type Standing = 'unseen' | 'waiting' | 'first' | 'gone';

/** The watch is anonymous, because each waiter is authorized separately. */
const context: RequestContext = { principal: anonymous, timeoutMs: undefined, idempotencyKey: undefined };

export class ContenderQueue {
  #onStarted: (() => void) | undefined;
  /** Whether the initial listing is complete. */
  synced = false;
  /** Why the copy is no longer updated. */
  failure: Refusal | undefined;
  /** Resolves when the copy is synced or has failed. */
  readonly started = new Promise<void>((resolve) => (this.#onStarted = resolve));
  /** Revisions by key in Latin-1. Once synced, in ascending order. */
  #revisions = new Map<string, number>();
  /** The keys whose current version a request has seen to belong to its lease. */
  readonly #verified = new Set<string>();
  #newestRevision = 0;
  readonly #waiters = new Map<string, Set<() => void>>();
  readonly #onClose: () => void;
  #closeWatch: (() => void) | undefined;

  constructor(onClose: () => void) {
    this.#onClose = onClose;
  }

  async start(ports: ServicePorts, memory: MemoryBudget, prefix: Buffer, owner: string): Promise<void> {
    const target = { type: 'prefix', bytes: prefix } as const;
    const list = listingReader(ports, memory, target, context);
    const call = {
      target,
      owner,
      from: undefined,
      list,
      fromLeader: true,
      deadlineAt: deadlineOf(ports, context),
    };
    const outcome = await ports.backend.watch({ ...call, begin: () => this.#sink() });
    if (outcome.type !== 'watching') return this.close(failureOf(outcome));
    this.#closeWatch = outcome.close;
    if (this.failure !== undefined) outcome.close();
  }

  close(failure: Refusal): void {
    if (this.failure !== undefined) return;
    this.failure = failure;
    this.#closeWatch?.();
    this.#onClose();
    this.#onStarted?.();
    this.#wakeAll();
  }

  /** The copy reflects no change after this revision. */
  get revision(): number {
    return this.#newestRevision;
  }

  /** Calls `wake` when the standing of `key` or the copy's state may have changed. Returns an unsubscribe function. */
  subscribe(key: Buffer, wake: () => void): () => void {
    const name = key.toString('latin1');
    const waiters = this.#waiters.get(name) ?? new Set();
    this.#waiters.set(name, waiters.add(wake));
    return () => {
      if (waiters.delete(wake) && waiters.size === 0) this.#waiters.delete(name);
    };
  }

  /** The key must have had this revision at some time after the copy was synced. */
  standing({ key, revision }: ContenderPosition): Standing {
    const name = key.toString('latin1');
    if (this.#revisions.get(name) === revision) return this.#first() === name ? 'first' : 'waiting';
    return this.#newestRevision < revision ? 'unseen' : 'gone';
  }

  has(key: Buffer): boolean {
    return this.#revisions.has(key.toString('latin1'));
  }

  /** How many contenders are ahead of `key`. Undefined unless it is among the first `count`. */
  positionAmong(count: number, key: Buffer): number | undefined {
    const own = key.toString('latin1');
    let position = 0;
    for (const name of this.#revisions.keys()) {
      if (name === own) return position;
      if ((position += 1) === count) break;
    }
    return undefined;
  }

  firstKey(): Buffer | undefined {
    const name = this.#first();
    return name === undefined ? undefined : Buffer.from(name, 'latin1');
  }

  /** Saves the contender's next request the check of its key. The place must be waiting. */
  markVerified({ key }: ContenderPosition): void {
    this.#verified.add(key.toString('latin1'));
  }

  isVerified({ key, revision }: ContenderPosition): boolean {
    const name = key.toString('latin1');
    return this.#verified.has(name) && this.#revisions.get(name) === revision;
  }

  /**
   * The places before `place`, except those that leave the copy during the iteration. The caller looks for one that
   * still exists, at the cost of a commit each. They come from both ends in turn, because the front changes quickly on
   * a busy lock, and the back when many waiters give up together.
   */
  *ahead(place: ContenderPosition): Generator<ContenderPosition> {
    const own = place.key.toString('latin1');
    const entries: (readonly [string, number])[] = [];
    for (const [name, revision] of this.#revisions) {
      if (revision > place.revision || (revision === place.revision && name === own)) break;
      entries.push([name, revision]);
    }
    for (let front = 0, back = entries.length, fromBack = true; front < back;) {
      const [name, revision] = entries[fromBack ? --back : front++] as readonly [string, number];
      if (this.#revisions.get(name) !== revision) continue;
      yield { key: Buffer.from(name, 'latin1'), revision };
      fromBack = !fromBack;
    }
  }

  #sink(): WatchSink {
    return {
      event: (change) => this.#apply(change),
      synced: () => {
        this.#revisions = new Map([...this.#revisions].sort(([, one], [, other]) => one - other));
        this.synced = true;
        this.#onStarted?.();
        this.#wakeAll();
      },
      end: (end) => this.close(failureOf(end)),
      bookmark: () => undefined,
      queuedBytes: () => 0,
      drained: () => Promise.resolve(),
    };
  }

  #apply({ type, key, revision }: Change): void {
    const name = asBuffer(key).toString('latin1');
    const first = this.#first();
    this.#revisions.delete(name);
    this.#verified.delete(name);
    if (type === 'put') this.#revisions.set(name, revision);
    this.#newestRevision = Math.max(this.#newestRevision, revision);
    this.#wake(name);
    if (name === first) this.#wake(this.#first());
  }

  #first(): string | undefined {
    return this.#revisions.keys().next().value;
  }

  #wake(name: string | undefined): void {
    for (const wake of this.#waiters.get(name ?? '') ?? []) wake();
  }

  #wakeAll(): void {
    for (const name of this.#waiters.keys()) this.#wake(name);
  }
}

function failureOf(end: WatchEnd | Exclude<WatchOutcome, { type: 'watching' }>): Refusal {
  switch (end.type) {
    case 'refused':
      return end;
    case 'failed':
      return refusalOf(end.outcome);
    case 'shutting_down':
      return refusalOf(end);
    case 'too_many':
      if (isQuotaRefusal(end.detail)) return refusal('overloaded', `${end.detail}. A lock needs a watch too.`);
      return refusal('overloaded', `A lock needs a watch, but ${end.detail}. Retry later, or try another node.`);
    case 'no_contact':
    case 'too_old':
    case 'bad_cursor':
      return refusal('no_leader', `This node lost track of the lock: ${end.detail}. Repeat the request.`);
  }
}
