/**
 * Resolves host names for every connection of the process, so that a DNS problem affects only the names that have it,
 * and only until they have resolved once.
 *
 * Safety: an outdated address may belong to another machine by now. That costs a failed attempt, because peers check
 * the node id and clients the cluster id of whatever they reach, and TLS checks its certificate.
 */
import { isIP, type LookupFunction } from 'node:net';
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from './real-timers.ts';
import { lookUpLocally, type LookUp } from './system-lookup.ts';

/** How long a result, or a failure, is cached. */
const freshMs = 1000;
const failureFreshMs = 200;
/** How long a lookup may delay a connection for which an earlier address is known. */
const refreshWaitMs = 100;
/** A lookup cannot be canceled and may never end, so another may start after this time. */
const abandonMs = 10_000;
/** Node.js tries the addresses of a name in turn, each for this long. */
const addressAttemptMs = 250;
const namesMax = 4096;

interface Name {
  /** From the last lookup that succeeded. */
  addresses: readonly string[];
  resolvedAtMs: number;
  /** No lookup starts before this time. */
  nextLookupAtMs: number;
  /** Addresses that accepted a connection and then did not serve it, the latest last. */
  demoted: readonly string[];
  /** The error code of the last lookup, if it failed. */
  failure: string | undefined;
  pending: { readonly startedAtMs: number; readonly ended: Promise<void> } | undefined;
}

export class HostNames {
  readonly #names = new Map<string, Name>();
  readonly #nowMs: () => number;
  #lookUp: LookUp;

  constructor(lookUp: LookUp, nowMs = (): number => performance.now()) {
    this.#lookUp = lookUp;
    this.#nowMs = nowMs;
  }

  /** Replaces the source of addresses, and forgets all results. */
  use(lookUp: LookUp): void {
    this.#lookUp = lookUp;
    this.#names.clear();
  }

  /** Whether a connection to `host` can start without waiting for DNS. */
  hasAddress(host: string): boolean {
    return isIP(host) !== 0 || (this.#names.get(host)?.addresses.length ?? 0) > 0;
  }

  isPending(host: string): boolean {
    return this.#names.get(host)?.pending !== undefined;
  }

  /** Whether DNS has said that the name does not exist, as opposed to failing or being slow. */
  isUnknown(host: string): boolean {
    return this.#names.get(host)?.failure === 'ENOTFOUND';
  }

  /** What is wrong with the lookups of `host`, for an error message. */
  problem(host: string): string | undefined {
    const name = this.#names.get(host);
    if (name?.failure === undefined) return name?.pending && `DNS lookup of ${host} got no response`;
    return `DNS lookup of ${host} failed: ${this.isUnknown(host) ? 'no such host' : name.failure}`;
  }

  /** The reason for a failed connection to `host`, together with any DNS problem. */
  explain(host: string, reason: string): string {
    const problem = this.problem(host);
    if (problem === undefined) return reason;
    return this.hasAddress(host) ? `${reason} at the last known address; ${problem}` : problem;
  }

  /** The time that a connection needs beyond its timeout to get to the last address of `host`. */
  extraConnectMs(host: string): number {
    return Math.max(0, (this.#names.get(host)?.addresses.length ?? 0) - 1) * addressAttemptMs;
  }

  /** How many machines the name stands for. One with an IPv4 and an IPv6 address, like `localhost`, counts once. */
  machineCount(host: string): number {
    const addresses = this.#names.get(host)?.addresses ?? [];
    const ipv4 = addresses.filter((address) => isIP(address) === 4).length;
    return Math.max(1, ipv4, addresses.length - ipv4);
  }

  /** Tries `address` last from now on. Node.js moves on to the next address only if it cannot connect at all. */
  demote(host: string, address: string | undefined): void {
    const name = this.#names.get(host);
    if (name === undefined || address === undefined) return;
    name.demoted = [...name.demoted.filter((other) => other !== address && name.addresses.includes(other)), address];
  }

  /** Starts a lookup, unless one is in flight or has just ended. */
  refresh(host: string): void {
    if (isIP(host) !== 0) return;
    const name = this.#nameOf(host);
    const nowMs = this.#nowMs();
    if (nowMs < name.nextLookupAtMs) return;
    name.nextLookupAtMs = nowMs + abandonMs;
    const end = (update: Partial<Name>, keepMs: number): void => {
      if (name.pending === pending)
        Object.assign(name, update, { pending: undefined, nextLookupAtMs: this.#nowMs() + keepMs });
      // An abandoned lookup's late result is better than none, but must not replace a newer one.
      else if (name.resolvedAtMs <= nowMs && update.addresses !== undefined) Object.assign(name, update);
    };
    const ended = this.#lookUp(host).then(
      (addresses) => end({ addresses, resolvedAtMs: this.#nowMs(), failure: undefined }, freshMs),
      (error: unknown) => end({ failure: (error as NodeJS.ErrnoException).code ?? 'EAI_FAIL' }, failureFreshMs),
    );
    const pending = { startedAtMs: nowMs, ended };
    name.pending = pending;
  }

  /** Waits for the lookup in flight, if there is one, for at most `ms`. */
  async settled(host: string, ms: number): Promise<void> {
    const pending = this.#names.get(host)?.pending;
    if (pending === undefined || ms <= 0) return;
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([pending.ended, new Promise((resolve) => (timer = setTimeout(resolve, ms)))]);
    clearTimeout(timer);
  }

  /**
   * Options for a socket or an agent. A name that has never resolved fails after `waitMs`, while its lookup continues.
   * `fallback` supplies one more address to try while DNS has a problem.
   */
  socketOptions(
    waitMs: number,
    fallback?: () => string | undefined,
  ): { lookup: LookupFunction; autoSelectFamily: true } {
    const lookup: LookupFunction = (host, { all }, callback) => {
      void this.#addressesOf(host, waitMs, fallback).then((addresses) => {
        const [first] = addresses;
        if (first === undefined) return callback(this.#errorOf(host), []);
        const records = addresses.map((address) => ({ address, family: isIP(address) }));
        return all === true ? callback(null, records) : callback(null, first, isIP(first));
      });
    };
    return { lookup, autoSelectFamily: true };
  }

  /** The first address of `host`. Retries for `timeoutMs`, unless the name does not exist. */
  async resolve(host: string, timeoutMs: number): Promise<string> {
    const deadlineAtMs = this.#nowMs() + timeoutMs;
    for (;;) {
      const [first] = await this.#addressesOf(host, failureFreshMs);
      if (first !== undefined) return first;
      if (this.isUnknown(host) || this.#nowMs() >= deadlineAtMs) throw this.#errorOf(host);
      if (!this.isPending(host)) await new Promise((resolve) => setTimeout(resolve, failureFreshMs));
    }
  }

  #errorOf(host: string): Error {
    return Object.assign(new Error(this.problem(host)), { code: this.#names.get(host)?.failure ?? 'EAI_AGAIN' });
  }

  async #addressesOf(host: string, waitMs: number, fallback?: () => string | undefined): Promise<string[]> {
    this.refresh(host);
    const name = this.#nameOf(host);
    const pendingMs = this.#nowMs() - (name.pending?.startedAtMs ?? 0);
    await this.settled(host, this.hasAddress(host) ? refreshWaitMs - pendingMs : waitMs);
    const { addresses, demoted } = name;
    const extra = this.problem(host) === undefined ? undefined : fallback?.();
    const ordered = addresses.toSorted((one, other) => demoted.indexOf(one) - demoted.indexOf(other));
    return extra === undefined || addresses.includes(extra) ? ordered : [...ordered, extra];
  }

  #nameOf(host: string): Name {
    const known = this.#names.get(host);
    if (known !== undefined) return known;
    const [oldest] = this.#names.keys();
    if (this.#names.size >= namesMax && oldest !== undefined) this.#names.delete(oldest);
    const name = {
      addresses: [],
      resolvedAtMs: -Infinity,
      nextLookupAtMs: -Infinity,
      demoted: [],
      failure: undefined,
      pending: undefined,
    };
    this.#names.set(host, name);
    return name;
  }
}

/** One per process, like the thread pool that runs its lookups. */
export const hostNames = new HostNames(lookUpLocally);
