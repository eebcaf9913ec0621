/**
 * Tracks the known nodes, configured or discovered, and their recent failures.
 *
 * A firewall may drop the packets to an advertised address, and a call sent there would only use up its time. Once any
 * address has responded, calls therefore go only to *proven* ones, which have responded at some time. If all of those
 * fail, calls try them again while probes find out whether another address works. A configured address counts as
 * proven until its first probe or request has failed.
 */
import type { ErrorCode } from '../../api/errors.ts';
import { hostNames } from '../../base/host-names.ts';
import { hostOf, usesTls, withTls } from '../http/addresses.ts';
import { clientLimits } from '../limits.ts';
import { Distances, narrow } from './distances.ts';

interface Health {
  readonly host: string;
  consecutiveFailures: number;
  /** Until this time, on the clock of `nowMs`, the node is used only if no other is left. */
  coolUntilMs: number;
  reason: string;
  /** It has responded since its last failure, or the application named it and it has never failed. */
  works: boolean;
  /** `proven`: a node of the cluster has responded there at some time. `presumed`: it is configured and untried. */
  standing: 'proven' | 'presumed' | 'unproven';
  /** The last failure was a TLS handshake that a retry does not fix. */
  tlsFailed?: boolean;
  /** The last attempt ended because the host name had no address. */
  unresolved?: boolean;
}

/** The errors of a node that is cut off from the majority. */
const signsOfIsolation: ReadonlySet<string> = new Set<ErrorCode>([
  'no_leader',
  'auth_unavailable',
  'outcome_unknown',
  'too_stale',
]);

interface NodesOptions {
  /** Names a node in an error message. */
  readonly nameOf?: ((url: string) => string) | undefined;
  /** If false, only the configured addresses are ever known. */
  readonly discovery?: boolean | undefined;
}

export class Nodes {
  /** The addresses given to `connect`. */
  readonly named: readonly string[];
  readonly distances: Distances;
  readonly discovery: boolean;
  readonly #nowMs: () => number;
  readonly #nameOf: (url: string) => string;
  /** By URL, with the configured addresses first. */
  readonly #health = new Map<string, Health>();
  #turn = -1;
  #lastResponder: string | undefined;
  /** The node whose turn it is to grant leases, and how many it has been asked for. */
  #granter = { url: '', grants: 0 };

  constructor(
    named: readonly string[],
    nowMs: () => number,
    { nameOf = (url) => url.replace(/^https?:\/\//, ''), discovery = true }: NodesOptions = {},
  ) {
    this.named = named;
    this.distances = new Distances(nowMs);
    this.#nowMs = nowMs;
    this.#nameOf = nameOf;
    this.discovery = discovery;
    for (const url of named) this.add(url);
  }

  /**
   * The URL at which this client reaches an advertised address. The client keeps its own scheme: during a migration the
   * members advertise either one and accept both, and a client that uses TLS must never be downgraded.
   */
  urlOf(advertised: string): string | undefined {
    return withTls(advertised, this.named.some(usesTls));
  }

  /** Whether the store may connect to this address. */
  allows(url: string): boolean {
    return this.discovery || this.named.includes(url);
  }

  add(url: string): void {
    if (this.#health.has(url) || !this.allows(url)) return;
    const works = this.named.includes(url);
    const standing = works ? 'presumed' : 'unproven';
    this.#health.set(url, { host: hostOf(url), consecutiveFailures: 0, coolUntilMs: 0, reason: '', works, standing });
    this.distances.add(url);
  }

  /** Replaces the discovered addresses. The configured ones stay, because they may be aliases of members. */
  replaceLearned(urls: readonly string[]): void {
    const wanted = new Set([...this.named, ...urls]);
    for (const url of this.#health.keys()) {
      if (wanted.has(url)) continue;
      this.#health.delete(url);
      this.distances.delete(url);
    }
    for (const url of wanted) this.add(url);
  }

  /** The configured and the discovered addresses. */
  get known(): string[] {
    return [...this.#health.keys()];
  }

  get count(): number {
    return this.#health.size;
  }

  /** Whether a retry can only reach the same node. Without discovery, one address may be a balancer for several. */
  get hasOnlyOneNode(): boolean {
    return this.count === 1 && this.discovery;
  }

  /** A near node, for when the leader is unknown. It stays the same until it fails, so that connections are reused. */
  any(except: ReadonlySet<string>): string {
    return this.distances.nearest(this.#preferred(except))[0] ?? this.#soonest();
  }

  /** The node that responded last, if it is near and works. */
  latest(except: ReadonlySet<string>): string | undefined {
    return this.distances.nearest(this.#preferred(except)).find((url) => url === this.#lastResponder);
  }

  /** Chooses near nodes round-robin, for requests that any node can coordinate. */
  next(except: ReadonlySet<string>): string {
    return this.#takeTurn(this.distances.nearest(this.#preferred(except)));
  }

  /** Like `next`, but concurrent grants share a node's turn. */
  nextForGrant(isConcurrent: boolean, except: ReadonlySet<string>): string {
    const urls = this.distances.nearest(this.#preferred(except));
    const { url, grants } = this.#granter;
    const isOver = !isConcurrent || grants === clientLimits.grantsPerTurnMax || !urls.includes(url);
    if (isOver) this.#granter = { url: this.#takeTurn(urls), grants: 0 };
    this.#granter.grants += 1;
    return this.#granter.url;
  }

  /** Like `next`, among all nodes that are not much farther than the nearest. */
  nextNearby(except: ReadonlySet<string>): string {
    return this.#takeTurn(this.distances.nearby(this.#preferred(except)));
  }

  /** Whether `nextNearby` could choose the node. */
  isNearby(url: string): boolean {
    return this.distances.nearby(this.#preferred(new Set())).includes(url);
  }

  /** Whether a node that works is much nearer than `leader`. */
  hasShortcutTo(leader: string, except: ReadonlySet<string>): boolean {
    if (!this.distances.isFar(leader)) return false;
    const node = this.any(except);
    return this.isUsable(node) && this.distances.isShortcut(node, leader);
  }

  randomizeRoundRobin(): void {
    this.#turn = Math.floor(Math.random() * this.count);
  }

  /** The nodes that could take the place of `url`, at any distance, and proven or not. */
  alternativesTo(url: string): string[] {
    return this.#likeliest(this.#available(new Set([url])));
  }

  /** Whether some node outside `except` is not cooling down. */
  hasAvailable(except: ReadonlySet<string>): boolean {
    return this.#available(except).length > 0;
  }

  /** Like `hasAvailable`, for the nodes that a call can be sent to without waiting for a probe. */
  hasCandidate(except: ReadonlySet<string>): boolean {
    return this.#preferred(except).length > 0;
  }

  /** The addresses that get no calls, because only others have ever responded. */
  unproven(): string[] {
    const eligible = new Set(this.#eligible());
    return this.known.filter((url) => !eligible.has(url));
  }

  /** Whether a call can go to this address without the risk of waiting for one that does not work. */
  isUsable(url: string): boolean {
    return this.#health.get(url)?.works === true && !this.isCooling(url);
  }

  hasUsable(except: string): boolean {
    return [...this.#health.keys()].some((url) => url !== except && this.isUsable(url));
  }

  /** The addresses that are not known to work. */
  toProbe(): string[] {
    return [...this.#health].flatMap(([url, { works }]) => (works ? [] : url));
  }

  isCooling(url: string): boolean {
    const health = this.#health.get(url);
    if (health === undefined || (health.unresolved === true && hostNames.hasAddress(health.host))) return false;
    return health.coolUntilMs > this.#nowMs();
  }

  /** Every node has failed at its last attempt. A slow or temporarily failing DNS lookup does not count. */
  allFailed(): boolean {
    return [...this.#health.values()].every(
      ({ consecutiveFailures, unresolved, host }) =>
        consecutiveFailures > 0 && (unresolved !== true || hostNames.isUnknown(host)),
    );
  }

  /** Starts a lookup of each name that has no address. */
  resolveNames(): void {
    for (const { host } of this.#health.values()) if (!hostNames.hasAddress(host)) hostNames.refresh(host);
  }

  /** Whether a node has an address and has not failed lately. */
  hasResolved(): boolean {
    return [...this.#health].some(([url, { host }]) => hostNames.hasAddress(host) && !this.isCooling(url));
  }

  /**
   * Whether retrying is pointless because of TLS. Once a node has responded, the client's CA is known to be right, so
   * one bad certificate does not end the wait for the other nodes.
   */
  blockedByTls(): boolean {
    const failed = [...this.#health.values()].map(({ tlsFailed }) => tlsFailed === true);
    return this.allFailed() && (this.#lastResponder !== undefined ? !failed.includes(false) : failed.includes(true));
  }

  /** A node has responded to a probe. That does not end a cool-down, because it may still fail every call. */
  reached(url: string): void {
    const health = this.#health.get(url);
    if (health !== undefined) health.standing = 'proven';
  }

  /** A probe or a request has failed. */
  missed(url: string): void {
    const health = this.#health.get(url);
    if (health?.standing === 'presumed') health.standing = 'unproven';
  }

  responded(url: string): void {
    this.#lastResponder = url;
    const health = this.#health.get(url);
    if (health === undefined) return;
    health.standing = 'proven';
    if (health.works) return;
    health.works = true;
    health.consecutiveFailures = 0;
    health.coolUntilMs = 0;
    health.unresolved = false;
  }

  failed(url: string, reason: string, tlsFailed = false): void {
    this.add(url);
    this.missed(url);
    const health = this.#health.get(url);
    if (health === undefined) return;
    const coolMs = Math.min(clientLimits.coolDownMsMax, clientLimits.coolDownMsMin * 2 ** health.consecutiveFailures);
    // Failures during one cool-down count once, because concurrent requests fail together.
    if (!this.isCooling(url) || health.consecutiveFailures === 0) health.consecutiveFailures += 1;
    health.coolUntilMs = Math.max(health.coolUntilMs, this.#nowMs() + coolMs);
    health.works = false;
    health.reason = reason;
    health.tlsFailed = tlsFailed;
    health.unresolved = !hostNames.hasAddress(health.host);
  }

  /** The node has responded with this error, to a request or to a part of one. */
  refused(url: string, code: string): void {
    if (!signsOfIsolation.has(code)) return;
    this.distances.suspect(url);
    // If all nodes are equally near, a node that was removed or cut off would otherwise keep getting calls.
    this.distances.suspectAlone(url);
  }

  /** Avoids a node that is about to stop, for `ms`. This does not count as a failure. */
  coolDownFor(url: string, ms: number): void {
    const health = this.#health.get(url);
    if (health !== undefined) health.coolUntilMs = Math.max(health.coolUntilMs, this.#nowMs() + ms);
  }

  /** Names a node in an error message. */
  nameOf(url: string): string {
    return this.#nameOf(url);
  }

  /** Lists the failed nodes for an error message, as in `127.0.0.1:7001: connection refused, …`. */
  describe(): string {
    const failed = [...this.#health].filter(([, { consecutiveFailures }]) => consecutiveFailures > 0);
    return failed.map(([url, { reason }]) => `${this.#nameOf(url)}: ${reason}`).join(', ');
  }

  #takeTurn(urls: readonly string[]): string {
    this.#turn += 1;
    return urls[this.#turn % Math.max(1, urls.length)] ?? this.#soonest();
  }

  #preferred(except: ReadonlySet<string>): string[] {
    return this.#likeliest(this.#available(except, this.#eligible()));
  }

  #likeliest(urls: string[]): string[] {
    const resolved = narrow(urls, (url) => !this.#lacksAddress(url));
    return narrow(resolved, (url) => this.#health.get(url)?.works === true);
  }

  /** The addresses that may get calls. */
  #eligible(): string[] {
    const { known } = this;
    const standingOf = (url: string): Health['standing'] => (this.#health.get(url) as Health).standing;
    const hasProven = known.some((url) => standingOf(url) === 'proven');
    return hasProven ? known.filter((url) => standingOf(url) !== 'unproven') : known;
  }

  /** Its name has been looked up, so far without a result. */
  #lacksAddress(url: string): boolean {
    const { host } = this.#health.get(url) as Health;
    return hostNames.problem(host) !== undefined && !hostNames.hasAddress(host);
  }

  #available(except: ReadonlySet<string>, urls = this.known): string[] {
    return urls.filter((url) => !this.isCooling(url) && !except.has(url));
  }

  #soonest(): string {
    const [first, ...others] = this.#eligible();
    if (first === undefined) throw new Error('the client has no known nodes');
    const untilMs = (url: string): number => (this.#health.get(url) as Health).coolUntilMs;
    return others.reduce((best, one) => (untilMs(one) < untilMs(best) ? one : best), first);
  }
}
