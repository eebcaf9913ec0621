/**
 * One request for a lock: it joins the queue, waits until it is first, and checks that it may still have the lock. If
 * it does not get the lock, it cleans up. Failures of the cluster are retried for as long as the request may wait.
 */
import type { ServicePorts } from '../backend.ts';
import { timeoutOf, type RequestContext } from '../context.ts';
import { hasSplitSince } from '../layout.ts';
import { formatLeaseId, type Lease, type LeaseId, type Leases } from '../leases/leases.ts';
import type { Renewals } from '../leases/renewals.ts';
import { isRefusal, refusal, rejections, type Refusal } from '../refusal.ts';
import { ContenderSteps } from './contender.ts';
import { readQueueTentatively } from './tentative-queue.ts';
import { contenderKey, lockPrefix } from './names.ts';
import type { ContenderQueue, ContenderPosition } from './queue.ts';
import type { ContenderQueues } from './queues.ts';
import { held, lagging, overdue, removed, stillQueued } from './refusals.ts';

export interface Grant {
  readonly type: 'granted';
  readonly key: Buffer;
  /** The revision of `key`. */
  readonly token: number;
  readonly lease: Lease;
}

export interface AcquisitionOptions {
  readonly ports: ServicePorts;
  readonly leases: Leases;
  readonly renewals: Renewals;
  readonly queues: ContenderQueues;
  readonly context: RequestContext;
  readonly name: string;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
  /** Set if the lease was granted for this request, which then renews it, and revokes it unless it gets the lock. */
  readonly ownTtlMs: number | undefined;
  readonly stay: boolean;
  /** The contenders that this node's own state showed, if the request may try without a copy of the queue. */
  readonly tentativePlaces: readonly ContenderPosition[] | undefined;
  /** On the monotonic clock. */
  readonly waitUntil: number;
}

const retryMs = 100;

export class Acquisition {
  /** The time spent waiting for other contenders. */
  waitedMs = 0;
  readonly #options: AcquisitionOptions;
  readonly #contender: ContenderSteps;
  /** The deadline of every step except the cleanup. */
  readonly #deadlineAt: number;
  #waitUntil: number;
  #denied: Refusal | undefined;
  /** Set while the contender is known to have joined the queue and not to have left it. */
  #queued: { readonly place: ContenderPosition; readonly ahead: () => Iterable<ContenderPosition> } | undefined;
  #tentativePlaces: readonly ContenderPosition[] | undefined;
  #resume: (() => void) | undefined;

  constructor(options: AcquisitionOptions) {
    const { ports, context, name, lease, waitUntil } = options;
    this.#options = options;
    this.#waitUntil = waitUntil;
    this.#tentativePlaces = options.tentativePlaces;
    this.#deadlineAt = waitUntil + timeoutOf(ports, context);
    const key = contenderKey(name, formatLeaseId(lease));
    this.#contender = new ContenderSteps(
      ports,
      key,
      () => this.#now() + this.#stepContext().timeoutMs,
      options.context.account,
    );
  }

  async run(): Promise<Grant | Refusal> {
    const { renewals, lease, ownTtlMs } = this.#options;
    const stopRenewing = ownTtlMs === undefined ? undefined : renewals.add(lease, ownTtlMs);
    try {
      let outcome = await this.#acrossSplits();
      while (isRefusal(outcome) && isTransient(outcome) && this.#now() + retryMs < this.#waitUntil) {
        await this.#sleepUntil(this.#now() + retryMs);
        outcome = this.#denied ?? (await this.#acrossSplits());
      }
      return isRefusal(outcome) ? await this.#cleanUp(outcome) : outcome;
    } finally {
      stopRenewing?.();
    }
  }

  /** Ends the wait now, because the client has gone or, with `denied`, has lost access. */
  stop(denied?: Refusal): void {
    this.#denied ??= denied;
    this.#waitUntil = -Infinity;
    this.#resume?.();
  }

  /** A split is no failure of the cluster, so even a request that may not wait is repeated after it. */
  async #acrossSplits(): Promise<Grant | Refusal> {
    const { backend } = this.#options.ports;
    for (;;) {
      const layout = backend.layout();
      const outcome = await this.#attempt();
      if (!isRefusal(outcome) || !isTransient(outcome) || !hasSplitSince(layout, backend.layout())) return outcome;
    }
  }

  /**
   * A copy of the queue costs a watch, which only a request that waits needs. One that seems to be first does not wait,
   * and neither does one that only joins the queue. A standby sends those two for each of its locks.
   */
  async #attempt(): Promise<Grant | Refusal> {
    const tentativePlaces = this.#tentativePlaces;
    this.#tentativePlaces = undefined;
    const own = tentativePlaces?.find(({ key }) => key.equals(this.#contender.key));
    const seemsFirst = tentativePlaces?.every(({ revision }) => own !== undefined && revision >= own.revision);
    if (tentativePlaces === undefined || !(seemsFirst === true || this.#onlyJoins()))
      return this.#attemptWithCopy(undefined);
    const { ports, name, lease, value } = this.#options;
    const place =
      (await this.#prepare()) ??
      this.#denied ??
      (own && (await this.#contender.find(lease, () => false))) ??
      (await this.#contender.enqueue(lease, value, undefined));
    if (isRefusal(place)) return place;
    const seen = await readQueueTentatively(ports, lockPrefix(name), this.#now() + this.#stepContext().timeoutMs);
    const ahead = seen?.places.filter(({ revision }) => revision < place.revision) ?? [];
    this.#queued = { place, ahead: () => ahead };
    // Safety: the leader that applied the contender's key has every earlier one, and revisions only rise.
    const isFirst = seen !== undefined && this.#contender.wasServedBy(seen.origin) && ahead.length === 0;
    const isWaiting = ahead.length > 0 && seen?.places.some(({ revision }) => revision === place.revision) === true;
    if (isWaiting && this.#onlyJoins()) return this.#denied ?? stillQueued;
    const outcome = isFirst ? await this.#confirm(place, place.revision) : undefined;
    return outcome === undefined || outcome === 'outdated' ? this.#attemptWithCopy(place) : outcome;
  }

  #onlyJoins(): boolean {
    return this.#options.stay && this.#now() >= this.#waitUntil;
  }

  /** `taken` is the contender's place if it has joined the queue already. */
  async #attemptWithCopy(taken: ContenderPosition | undefined): Promise<Grant | Refusal> {
    const { queues, context, name } = this.#options;
    const { queue, release } = queues.open(lockPrefix(name), context.principal.id);
    const unsubscribe = queue.subscribe(this.#contender.key, () => this.#resume?.());
    try {
      const refused = await this.#prepare();
      if (refused !== undefined) return refused;
      // The copy is synced first, so that it cannot miss both the creation of the key and its deletion.
      while (!queue.synced && this.#reasonToGiveUp(queue) === undefined) await this.#sleepUntil(this.#deadlineAt);
      let place =
        this.#reasonToGiveUp(queue) ?? (await (taken ? this.#recheck(taken, queue) : this.#join(queue, undefined)));
      while (!isRefusal(place)) {
        const own = place;
        this.#queued = { place, ahead: () => queue.ahead(own) };
        const outcome = (await this.#waitForTurn(place, queue)) ?? (await this.#confirm(place, queue.revision));
        if (outcome !== 'outdated') return outcome;
        place = this.#reasonToGiveUp(queue) ?? (await this.#join(queue, place.revision));
      }
      return place;
    } finally {
      unsubscribe();
      release();
    }
  }

  async #prepare(): Promise<Refusal | undefined> {
    const { leases, lease, value } = this.#options;
    const put = this.#contender.putOf(lease, value);
    const prepared = await leases.prepare([put], this.#stepContext());
    if (isRefusal(prepared)) return prepared;
    if (prepared.checked(put) !== put) return rejections.lease_not_found;
    this.#contender.preparedIn = prepared.layout.ownerOf(put.key);
    return undefined;
  }

  /** The copy never shows a key that was deleted before it was synced, so a read decides about one that it lacks. */
  async #recheck(place: ContenderPosition, queue: ContenderQueue): Promise<ContenderPosition | Refusal> {
    const presence = queue.standing(place) === 'unseen' ? await this.#contender.presence(place) : 'present';
    if (presence !== 'gone') return typeof presence === 'string' ? place : presence;
    this.#queued = undefined;
    const lease = await this.#readLease();
    return isRefusal(lease) ? lease : removed;
  }

  /** A repeated request finds its place by reading, so that waiting commits nothing. */
  async #join(queue: ContenderQueue, outdated: number | undefined): Promise<ContenderPosition | Refusal> {
    const { lease, value } = this.#options;
    const contender = this.#contender;
    const isRepeated = outdated === undefined && queue.has(contender.key);
    const found = isRepeated ? await contender.find(lease, (place) => queue.isVerified(place)) : undefined;
    return found ?? contender.enqueue(lease, value, outdated);
  }

  /** Returns undefined once no other contender is ahead. */
  async #waitForTurn(place: ContenderPosition, queue: ContenderQueue): Promise<Refusal | undefined> {
    for (;;) {
      const standing = queue.standing(place);
      if (standing === 'first' || standing === 'gone') return undefined;
      const reason = this.#reasonToGiveUp(queue);
      if (reason !== undefined) return reason;
      const now = this.#now();
      if (standing === 'waiting' && now >= this.#waitUntil) return this.#giveUp(place, queue);
      await this.#sleepUntil(standing === 'waiting' ? this.#waitUntil : this.#deadlineAt);
      if (standing === 'waiting') this.waitedMs += this.#now() - now;
    }
  }

  /** Returns undefined if the contender became first before it could leave. */
  async #giveUp(place: ContenderPosition, queue: ContenderQueue): Promise<Refusal | undefined> {
    const { stay, ownTtlMs } = this.#options;
    if (stay) {
      queue.markVerified(place);
      return stillQueued;
    }
    if (ownTtlMs !== undefined) return held;
    const outcome = await this.#contender.leave(place, queue.ahead(place));
    if (outcome === 'first') return undefined;
    if (outcome !== 'left') return outcome;
    this.#queued = undefined;
    return held;
  }

  /**
   * Safety: the copy of the queue may lag, and a lease ends before its key is deleted. So the key and the lease are
   * read after the wait. Neither comes back once it is gone, so both existed when the first of the reads took effect.
   */
  async #confirm(place: ContenderPosition, firstSince: number): Promise<Grant | Refusal | 'outdated'> {
    const { lease: id, ownTtlMs } = this.#options;
    const local = ownTtlMs === undefined ? this.#contender.confirmLocally(place, id, firstSince) : undefined;
    if (local !== undefined) return this.#grant(place, local);
    for (;;) {
      const [presence, lease] = await Promise.all([this.#contender.presence(place), this.#readLease()]);
      if (presence === 'gone') this.#queued = undefined;
      if (isRefusal(lease)) return lease;
      if (presence === 'gone') return removed;
      if (presence !== 'present') return presence;
      if (lease.remainingMs > 0) return this.#grant(place, lease);
      // The lease is about to be ended, unless a late renewal arrives first.
      if (this.#now() + retryMs >= this.#deadlineAt) return overdue;
      await this.#sleepUntil(this.#now() + retryMs);
    }
  }

  #grant({ key, revision }: ContenderPosition, lease: Lease): Grant | Refusal {
    return this.#denied ?? { type: 'granted', key, token: revision, lease };
  }

  /** A lease of this request is renewed, so that the holder has its whole TTL. */
  async #readLease(): Promise<Lease | Refusal> {
    const { leases, lease, ownTtlMs } = this.#options;
    if (ownTtlMs === undefined) return leases.get(lease, this.#stepContext());
    const renewed = await leases.keepAlive([lease], this.#stepContext());
    const result = isRefusal(renewed) ? renewed : (renewed[0] as Lease | Refusal);
    return isRefusal(result) && result.code === 'outcome_unknown' ? refusal('no_leader', result.detail) : result;
  }

  async #cleanUp(failure: Refusal): Promise<Refusal> {
    const { ports, leases, context, lease, ownTtlMs, stay } = this.#options;
    const deadlineAt = this.#now() + timeoutOf(ports, context);
    const contender = new ContenderSteps(ports, this.#contender.key, () => deadlineAt, context.account);
    const isDenied = failure.code === 'forbidden' || failure.code === 'unauthenticated';
    if (ownTtlMs !== undefined) {
      // If this fails, the lease expires. A caller who has lost its token cannot revoke it.
      const mayRevoke = !isDenied && failure.code !== 'auth_unavailable';
      await (mayRevoke ? leases.revoke(lease, context) : contender.release(undefined));
      return failure;
    }
    if (this.#queued === undefined || failure.code === 'lease_not_found' || (stay && !isDenied)) return failure;
    const { place, ahead } = this.#queued;
    if ((await contender.leave(place, ahead())) === 'left' || isDenied) return failure;
    const advice =
      'The contender may still be in the queue, or hold the lock. Repeat the request, or release the lock.';
    return refusal('outcome_unknown', `${advice} ${failure.detail}`);
  }

  #reasonToGiveUp(queue: ContenderQueue): Refusal | undefined {
    return this.#denied ?? queue.failure ?? (this.#now() >= this.#deadlineAt ? lagging : undefined);
  }

  /** Returns early if the queue changes or the request is stopped. */
  #sleepUntil(at: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#options.ports.clock.after(Math.max(1, Math.ceil(at - this.#now())), resolve);
      this.#resume = () => {
        cancel();
        resolve();
      };
    });
  }

  #stepContext(): RequestContext & { readonly timeoutMs: number } {
    const { ports, context } = this.#options;
    const leftMs = Math.max(1, Math.floor(this.#deadlineAt - this.#now()));
    return { ...context, timeoutMs: Math.min(timeoutOf(ports, context), leftMs) };
  }

  #now(): number {
    return this.#options.ports.clock.monotonicMs();
  }
}

/** A write with an unknown outcome is not retried: it could be applied after the lock was granted and released. */
function isTransient({ code }: Refusal): boolean {
  return code === 'no_leader' || code === 'overloaded';
}
