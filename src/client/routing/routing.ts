/**
 * Chooses the node for a request, and learns from responses. Everything here is a hint: a wrong choice costs a redirect
 * or a forwarded request.
 *
 * An advertised address may not work from the client's network. Calls therefore use an address only after it has
 * responded to a probe in the background. Until then, a node that is known to work forwards them.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { performance } from 'node:perf_hooks';
import { throughTag } from '../../core/kv/key-hash.ts';
import { numberHeader } from '../http/response-parts.ts';
import { clientLimits } from '../limits.ts';
import type { ClusterPin } from './cluster-pin.ts';
import type { HttpExchanger } from '../http/exchanger.ts';
import { Leaders } from './leaders.ts';
import { MapLoader } from './map-loader.ts';
import { MemberChecks } from './member-checks.ts';
import type { Nodes } from './nodes.ts';
import type { NodeStatus } from '../options.ts';
import { Prober } from './prober.ts';
import type { TokenGuard } from '../http/token-guard.ts';

export interface Target {
  readonly node: string;
  /** The node is not the leader, and is asked to forward the request. */
  readonly forward: boolean;
  /** The partition is known, but it has no known leader that this call may try. */
  readonly leaderless?: true;
}

interface RoutingParts {
  readonly exchanger: HttpExchanger;
  readonly pin: ClusterPin;
  readonly guard: TokenGuard;
  readonly nodes: Nodes;
  /** An embedded store has one address, which never changes. */
  readonly isEmbedded: boolean;
}

const none: ReadonlySet<string> = new Set();
/** The map costs about as much as a few listings, so a store that makes only a few does not fetch it. */
const unconfirmedCallsBeforeMap = 16;
const unconfirmedCallsPerMap = 1024;
/** After a change of the members, this many of the newest are probed, so that the next call finds one that works. */
const newMembersToProbe = 3;

export class Routing {
  readonly leaders = new Leaders();
  readonly loader: MapLoader;
  readonly prober: Prober;
  readonly #parts: RoutingParts;
  readonly #memberChecks: MemberChecks;
  #unconfirmedCallsLeft = unconfirmedCallsBeforeMap;

  constructor(parts: RoutingParts) {
    this.#parts = parts;
    this.loader = new MapLoader({ ...parts, leaders: this.leaders, nowMs: () => performance.now() });
    this.prober = new Prober({ ...parts, loader: this.loader });
    this.#memberChecks = new MemberChecks({ ...parts, loader: this.loader, onChange: () => this.#probeAfterChange() });
    parts.exchanger.onResult = (request, result, ms) => {
      this.prober.onResult(request, result, ms);
      if (!parts.isEmbedded) this.#memberChecks.onResult(request, result);
    };
  }

  close(): void {
    this.#memberChecks.close();
  }

  /** For a request that any node can serve. */
  anyNode(except: ReadonlySet<string>): Target {
    const { nodes } = this.#parts;
    const node = nodes.next(except);
    if (nodes.isUsable(node)) this.probeAll();
    return { node, forward: false };
  }

  /**
   * For a delete in every partition of a prefix: the node that leads more than half of them, or else the one that
   * responded last. A prefix delete uses no connection that has been idle, and a new one may need an identity check.
   */
  forDelete(prefix: Uint8Array, except: ReadonlySet<string>): Target {
    return this.#prefer(this.leaders.leaderOfPrefix(prefix) ?? this.#parts.nodes.latest(except), except);
  }

  /**
   * For a call that asks each leader of a prefix once: the node that leads more than half of its partitions. If there is
   * none, the nodes share the work. A much nearer node crosses the distance no more often than the client would, and
   * saves the leaders their round as in `forRead`.
   */
  nearPrefix(prefix: Uint8Array, except: ReadonlySet<string>): Target {
    const leader = this.leaders.leaderOfPrefix(prefix);
    if (leader === undefined || !this.#parts.nodes.hasShortcutTo(leader, except)) return this.#prefer(leader, except);
    const tagged = throughTag(prefix);
    if (tagged === undefined) return this.#prefer(undefined, except);
    return this.#prefer(this.#nearFollower(this.leaders.partitionOf(tagged), except) ?? leader, except);
  }

  /**
   * For a linearizable read of a key. A far leader would confirm it with a follower, which may be a second long trip. A
   * read that a follower forwards carries that confirmation, so a much nearer follower is asked instead.
   */
  forRead(partition: number | undefined, except = none): Target {
    const node = this.#nearFollower(partition, except);
    return node === undefined ? this.choose(partition, except) : { node, forward: true };
  }

  /**
   * Like `nearPrefix`, but concurrent grants go to the same node. That node leads their homes, so the renewals of
   * these leases share a request.
   */
  forGrant(isConcurrent: boolean, except: ReadonlySet<string>): Target {
    const { nodes } = this.#parts;
    const leader = this.leaders.leaderOfMost();
    if (leader !== undefined && !nodes.hasShortcutTo(leader, except)) return this.#prefer(leader, except);
    const node = nodes.nextForGrant(isConcurrent, except);
    if (nodes.isUsable(node)) this.probeAll();
    return this.#prefer(node, except);
  }

  /** For a call that any node can serve, and the partition's leader without asking a peer. */
  forPartition(partition: number, except: ReadonlySet<string>): Target {
    return this.#prefer(this.leaders.leaderOf(partition), except);
  }

  /** The partition's leader, if it is known and usable. */
  choose(partition: number | undefined, except = none): Target {
    const { nodes } = this.#parts;
    const leader = partition === undefined ? undefined : this.leaders.leaderOf(partition);
    if (partition === undefined) return { node: nodes.any(except), forward: false };
    if (leader === undefined || except.has(leader))
      return { node: nodes.any(except), forward: false, leaderless: true };
    if (nodes.isUsable(leader)) return { node: leader, forward: false };
    const node = nodes.any(except);
    if (node !== leader) this.prober.maybeCheck(leader);
    return { node, forward: node !== leader };
  }

  /** Whether a call through `node`, which must also reach a majority of the partition, travels for longer than `ms`. */
  travelsBeyond(node: string, partition: number, ms: number): boolean {
    const { distances } = this.#parts.nodes;
    if (distances.isBeyond(node, ms)) return true;
    const voters = this.leaders.votersOf(partition);
    return 2 * voters.filter((voter) => distances.isBeyond(voter, ms)).length > voters.length;
  }

  /** Returns the next target after `asked` has redirected to `location`. */
  redirected(asked: string, location: string, headers: IncomingHttpHeaders): Target {
    const { nodes, guard } = this.#parts;
    const partition = numberHeader(headers, 'flotilla-partition');
    const leader = nodes.urlOf(location) ?? asked;
    // A redirect does not prove membership. Until the member list does, the node that was asked forwards the request.
    const isAllowed = guard.allows(leader);
    if (!this.leaders.hasMap || !isAllowed) void this.loader.maybeLoad(asked);
    if (partition !== undefined) this.leaders.drop(partition, asked);
    if (!isAllowed || leader === asked) return { node: asked, forward: true };
    nodes.add(leader);
    const term = numberHeader(headers, 'flotilla-term') ?? 0;
    if (partition !== undefined) this.leaders.learn(partition, { node: leader, term });
    if (nodes.isUsable(leader)) return { node: leader, forward: false };
    this.prober.maybeCheck(leader);
    return { node: asked, forward: true };
  }

  /** `node` has served a request for `key`. It is the leader, unless the response names another. */
  learn(node: string, key: Uint8Array, headers: IncomingHttpHeaders): void {
    const partition = numberHeader(headers, 'flotilla-partition');
    const term = numberHeader(headers, 'flotilla-term');
    if (partition === undefined || term === undefined) return this.#countUnconfirmed(node);
    const leader = headers['flotilla-leader'];
    if (typeof leader === 'string') this.servedBy(partition, leader, node);
    else this.leaders.learn(partition, { node, term });
    // Ranges have moved since the map was fetched.
    const expected = this.leaders.partitionOf(key);
    if (expected !== undefined && expected !== partition) void this.loader.maybeLoad(node);
  }

  /** Learns the leader that a response of `node` names on request, and fetches the map again if it lacks partitions. */
  takeMapHints(node: string, headers: IncomingHttpHeaders): void {
    const hint = headers['flotilla-leader-of'];
    if (typeof hint === 'string') {
      const [partition, nodeId = ''] = hint.split(' ');
      // The address that has just worked may differ from the advertised one.
      if (nodeId === headers['flotilla-node']) this.leaders.learnByUrl(Number(partition), node);
      else this.leaders.learnById(Number(partition), nodeId);
    }
    const count = numberHeader(headers, 'flotilla-partition-count') ?? 0;
    if (this.leaders.hasMap && count > this.leaders.partitionCount) void this.loader.maybeLoad(node);
  }

  /** The node `nodeId` has just served the partition, according to `via`. */
  servedBy(partition: number, nodeId: string, via: string): void {
    if (!this.leaders.learnById(partition, nodeId)) void this.loader.maybeLoad(via);
  }

  /** A removed node is about to stop, so it may apply a change and lose the response. */
  avoidRemoved(members: readonly Pick<NodeStatus, 'http' | 'state'>[]): void {
    const { nodes } = this.#parts;
    // A member may have taken over the address of a removed node.
    const inUse = new Set(members.filter(({ state }) => state !== 'removed').map(({ http }) => nodes.urlOf(http)));
    for (const url of members.map(({ http }) => nodes.urlOf(http))) {
      if (url !== undefined && !inUse.has(url)) nodes.coolDownFor(url, clientLimits.coolDownMsMax);
    }
  }

  /** Whether `node` is known to work. If not, it is probed for a later call. */
  isUsableOrProbe(node: string): boolean {
    if (this.#parts.nodes.isUsable(node)) return true;
    this.prober.maybeCheck(node);
    return false;
  }

  /** Whether a retry can go to a node outside `except` at once. If not, probes look for one while it backs off. */
  hasCandidateOrProbe(except: ReadonlySet<string>): boolean {
    if (this.#parts.nodes.hasCandidate(except)) return true;
    this.prober.checkUnproven();
    return false;
  }

  /** Probes the addresses that are not known to work. */
  probeAll(): void {
    for (const node of this.#parts.nodes.toProbe()) this.prober.maybeCheck(node);
  }

  /** The configured addresses stay known for good, so an idle store must find out which of them are gone. */
  #probeAfterChange(): void {
    const { nodes } = this.#parts;
    for (const node of [...nodes.named, ...nodes.toProbe().slice(-newMembersToProbe)]) this.prober.maybeCheck(node);
  }

  #nearFollower(partition: number | undefined, except: ReadonlySet<string>): string | undefined {
    if (partition === undefined) return undefined;
    const { nodes } = this.#parts;
    const leader = this.leaders.leaderOf(partition);
    if (leader === undefined || !nodes.distances.isFar(leader)) return undefined;
    const followers = this.leaders
      .votersOf(partition)
      .filter((node) => !except.has(node) && this.isUsableOrProbe(node) && nodes.distances.isShortcut(node, leader));
    const nearest = nodes.distances.nearest(followers);
    const follower = nearest[partition % Math.max(1, nearest.length)];
    // No response would show that the replica has moved.
    if (follower !== undefined) this.loader.maybeRefresh(follower);
    return follower;
  }

  #prefer(leader: string | undefined, except: ReadonlySet<string>): Target {
    const isUsable = leader !== undefined && !except.has(leader) && this.#parts.nodes.isUsable(leader);
    const target = isUsable ? { node: leader, forward: false } : this.anyNode(except);
    this.#countUnconfirmed(target.node);
    return target;
  }

  /** Counts a call whose response may name no leader. A store that makes no others needs the map to find them. */
  #countUnconfirmed(node: string): void {
    this.#unconfirmedCallsLeft -= 1;
    if (this.#unconfirmedCallsLeft > 0) return;
    this.#unconfirmedCallsLeft = unconfirmedCallsPerMap;
    void this.loader.maybeLoad(node);
  }
}
