/**
 * One place in a lock's queue, from joining it to leaving it. Each contender has its own lease, so revoking that lease
 * removes the contender whatever the outcome of its requests.
 */
import { performance } from 'node:perf_hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { setTimeout } from '../../base/real-timers.ts';
import { abortedRefusal, onAbort } from '../abort.ts';
import { jsonOf } from '../calls/responses.ts';
import type { CallLimits } from '../calls/caller.ts';
import type { LeaseConnection } from './connection.ts';
import { FlotillaError, hasCode } from '../flotilla-error.ts';
import { leaseLimits } from './limits.ts';
import type { LeaseState } from './lease-state.ts';
import type { LockName } from './lock-names.ts';
import type { LockOptions } from '../options/leases.ts';
import { Parking } from './parking.ts';
import { change } from './requests.ts';
import type { ContenderTicket } from './waiting-lines.ts';

export interface Grant {
  readonly token: number;
  readonly key: string;
}

interface Wait {
  readonly ticket: ContenderTicket;
  readonly untilMs: number;
  /** Lets the next contender start. */
  readonly onStarted: () => void;
  readonly limits: CallLimits & { readonly signal: AbortSignal };
}

/**
 * A parked contender is woken when it is first, so it only tries. That takes no connection of its own, even if thousands
 * are woken at once, and leaves a frozen node seconds sooner than a request that waits.
 */
type NextRequest = 'wait' | 'wait_unless_crowded' | 'try';

export class Contender {
  readonly name: LockName;
  readonly lease: LeaseState;
  /** The lease was spare, and no response has shown since that it still exists. */
  hasUnconfirmedLease = false;
  /** The release found that the lock had been broken before. */
  wasBroken = false;
  readonly #connection: LeaseConnection;
  readonly #leaseKind: string;
  /** An attempt to join has no known outcome. It may still arrive, even after the release, and join the queue again. */
  #hasStrayRequest = false;
  #parking: Parking | undefined;

  /** Takes a spare lease, or grants one in the lock's partition. */
  static async create(
    connection: LeaseConnection,
    name: LockName,
    ttl: LockOptions['ttl'],
    limits: CallLimits,
  ): Promise<Contender> {
    const { caller, keeper, spareLeases } = connection;
    const kind = `${ttl} ${caller.routing.leaders.partitionOf(name.prefix) ?? name.tag}`;
    const spare = spareLeases.take(kind);
    const lease = spare ?? (await keeper.grant(ttl, name.prefix, limits));
    keeper.keep(lease);
    const contender = new Contender(connection, name, lease, kind);
    contender.hasUnconfirmedLease = spare !== undefined;
    return contender;
  }

  private constructor(connection: LeaseConnection, name: LockName, lease: LeaseState, leaseKind: string) {
    this.#connection = connection;
    this.name = name;
    this.lease = lease;
    this.#leaseKind = leaseKind;
  }

  /** Waits for the lock. Returns undefined if another contender holds it at `untilMs`. Unless granted, it leaves. */
  async acquire(
    value: string | undefined,
    { untilMs, onStarted }: Pick<Wait, 'untilMs' | 'onStarted'>,
    limits: CallLimits,
  ): Promise<Grant | undefined> {
    const { signal } = limits;
    const stop = new AbortController();
    this.lease.onEnd = () => stop.abort();
    const stopListening = signal && onAbort(signal, () => stop.abort());
    if (signal?.aborted === true) stop.abort();
    const ticket = this.#connection.waitingLines.enter(this.name.path);
    try {
      const grant = await this.#wait(value, { ticket, untilMs, onStarted, limits: { ...limits, signal: stop.signal } });
      if (grant === undefined) await this.#finish(this.#connection.limits({})).catch(() => undefined);
      return grant;
    } catch (error) {
      if (hasCode(error, 'lease_not_found')) this.lease.lose('expired or was revoked during the wait.', error);
      const reason = signal?.aborted === true ? new FlotillaError(abortedRefusal(signal)) : this.#leaseError();
      // The caller does not wait for this, because the cluster may be down.
      this.#connection.keeper.drop(this.lease);
      this.#connection.revocations.revoke(this.lease, this.#connection.limits({})).catch(() => undefined);
      throw reason ?? error;
    } finally {
      ticket.leave();
      this.#parking?.leave();
      stopListening?.();
    }
  }

  /** If this fails, the lease is no longer renewed, and is revoked in the background. */
  async release({ token }: Grant, limits: CallLimits): Promise<void> {
    const { keeper, revocations } = this.#connection;
    if (this.#connection.keeper.isClosed) return;
    this.lease.beforeClose = undefined;
    try {
      if (this.lease.check() === undefined) await this.#deleteKey(token, limits);
    } catch (error) {
      keeper.drop(this.lease);
      this.lease.lose('was given up after a failed release.');
      if (!hasCode(error, 'lease_not_found') && !keeper.isClosed) {
        revocations.revokeLater(this.lease);
        throw error;
      }
    }
    await this.#finish(limits);
  }

  async #deleteKey(token: number, limits: CallLimits): Promise<void> {
    // With the token, a delayed copy of this request cannot release the next lock that uses the lease.
    const path = `${this.name.path}?lease=${encodeURIComponent(this.lease.id)}&token=${token}`;
    const call = { ...change('DELETE', path), key: this.name.prefix, ...limits };
    const { headers, resent } = await this.#connection.caller.write(call, this.name.prefix);
    // A missing key proves nothing if an earlier attempt may have deleted it, or the lease has ended meanwhile.
    this.wasBroken = headers['flotilla-not-held'] === 'true' && resent !== true && this.lease.check() === undefined;
  }

  /** Repeats bounded requests, so that a frozen node is noticed. The contender keeps its place between them. */
  async #wait(value: string | undefined, wait: Wait): Promise<Grant | undefined> {
    const { ticket, untilMs, onStarted, limits } = wait;
    const { joins } = this.#connection.waitingLines;
    for (let next: NextRequest = 'wait_unless_crowded'; ;) {
      const leftMs = Math.max(0, Math.ceil(untilMs - performance.now()));
      const mayWait = next === 'wait' || (next === 'wait_unless_crowded' && !this.#isCrowded(ticket));
      const onlyJoins = !mayWait && leftMs > 0 && !limits.signal.aborted;
      const stay = onlyJoins || leftMs > leaseLimits.lockWaitMs;
      const waitMs = onlyJoins ? 0 : Math.min(leftMs, leaseLimits.lockWaitMs);
      // Waiting must not keep the contenders of other locks from starting.
      if (waitMs > 0 || !ticket.isAlone) onStarted();
      const endJoin = onlyJoins ? await joins.take(this.name.path, untilMs, limits.signal) : undefined;
      if (onlyJoins && endJoin === undefined) continue;
      try {
        const grant = await this.#request({ value, stay, waitMs }, limits).finally(() => {
          endJoin?.();
          onStarted();
        });
        // The response may have been delayed, or this process paused, for longer than the lease lasts.
        const ended = this.lease.check();
        if (ended !== undefined) throw ended;
        return grant;
      } catch (error) {
        if (!(error instanceof FlotillaError)) throw error;
        if (error.outcome === 'unknown') this.#hasStrayRequest = true;
        if (error.code === 'lock_held') {
          this.hasUnconfirmedLease = false;
          if (!stay) return undefined;
          next = await this.#betweenRequests(wait);
        } else if (isTransient(error) && performance.now() < untilMs) {
          // The lease bounds these retries: it is lost if the outage lasts.
          await new Promise((resolve) => setTimeout(resolve, leaseLimits.lockRetryMs));
        } else throw error;
      }
    }
  }

  #isCrowded(ticket: ContenderTicket): boolean {
    const { openRequests, joins } = this.#connection.waitingLines;
    if (this.hasUnconfirmedLease && !ticket.isAlone) return openRequests >= leaseLimits.openRequestsWithSpareMax;
    return openRequests >= leaseLimits.openRequestsMax || joins.hasWaiting(this.name.path);
  }

  async #betweenRequests(wait: Wait): Promise<NextRequest> {
    const rested = wait.ticket.isLineLong ? await this.#rest(wait) : 'no';
    // A contender whose line has just moved does not park, which would add a round trip to each hand-off.
    if (rested !== 'no') return rested === 'reset' ? 'wait_unless_crowded' : 'wait';
    this.#parking ??= new Parking(this.#connection, this.name, this.lease.id);
    return (await this.#parking.park(wait.untilMs, wait.limits.signal)) ? 'try' : 'wait';
  }

  /** Waits while many contenders of this store are ahead, until the line has moved or its order is reset. */
  async #rest({ ticket, untilMs, limits }: Wait): Promise<'no' | 'moved' | 'reset'> {
    const key = Buffer.concat([this.name.prefix, Buffer.from(this.lease.id)]);
    const read = this.#connection.operations.get(key, {}, limits).then(
      (entry) => ticket.setRevision(entry?.revision),
      () => undefined,
    );
    // A contender that has a place only checks it, which must not delay a hand-off.
    if (!ticket.hasPlace) await read;
    const hadPlace = ticket.hasPlace;
    const hasRested = await ticket.rest(untilMs, limits.signal);
    const { hasPlace } = ticket;
    if (hadPlace && !hasPlace) return 'reset';
    return hasRested ? 'moved' : 'no';
  }

  async #request(
    { value, stay, waitMs }: { readonly value: string | undefined; readonly stay: boolean; readonly waitMs: number },
    limits: CallLimits,
  ): Promise<Grant> {
    const { caller, waitingLines } = this.#connection;
    const json = { lease: this.lease.id, value, wait: waitMs === 0 ? 0 : `${waitMs}ms`, stay };
    const call = { ...change('POST', this.name.path, json), key: this.name.prefix, ...limits };
    const waits = waitMs > 0;
    waitingLines.openRequests += Number(waits);
    try {
      // Waiters must not use up the connections that the holder needs to finish.
      const response = await caller.write(waits ? { ...call, waitMs, unqueued: true } : call, this.name.prefix);
      if (response.resent === true) this.#hasStrayRequest = true;
      const { token, key } = jsonOf(response, 'unknown') as ResponseBody<'lockGrant'>;
      return { token, key };
    } finally {
      waitingLines.openRequests -= Number(waits);
    }
  }

  #leaseError(): FlotillaError | undefined {
    const reason = this.lease.check();
    if (reason?.code !== 'lease_lost') return reason;
    const { code, outcome, retryable, cause } = reason;
    const detail = `Lock ${JSON.stringify(this.name.given)} was not acquired. ${reason.detail}`;
    return new FlotillaError({ code, detail, outcome, retryable, cause });
  }

  #canKeepLease(): boolean {
    return !this.#hasStrayRequest && this.lease.check() === undefined;
  }

  async #finish(limits: CallLimits): Promise<void> {
    const { keeper, spareLeases, revocations } = this.#connection;
    this.lease.onEnd = undefined;
    keeper.drop(this.lease);
    if (this.#canKeepLease()) spareLeases.put(this.#leaseKind, this.lease);
    else await revocations.revoke(this.lease, limits);
  }
}

function isTransient({ retryable, code }: FlotillaError): boolean {
  return retryable || code === 'outcome_unknown';
}
