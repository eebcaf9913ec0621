/**
 * One comparison of all replicas of a group, run by its leader.
 *
 * States are compared at the last index of the leader's log. No member can be past it when the round starts, and in an
 * idle group all are there already. Each member captures its state at exactly that index and reads it at its own pace,
 * while the leader polls for the results.
 *
 * The state at an index is the same on all replicas under any leader, so a change of leader or membership cannot cause
 * a false alarm. The round is still abandoned after either, because it is then unclear which replicas are a majority.
 */
import { unreachable } from '../../base/assert.ts';
import type { ScrubConfig } from '../../config/config.ts';
import { membersOf } from '../../core/raft/configuration.ts';
import type { Configuration, LogIndex, ReplicaId, Term } from '../../core/raft/types.ts';
import {
  digestBeginRpc,
  digestEndRpc,
  digestResultRpc,
  type DigestId,
  type DigestResultResponse,
} from './digest-messages.ts';
import type { DigestJobStatus } from './digest-job.ts';
import { isMajority, verdictOf, type ReplicaDigest, type Verdict } from './digest-verdict.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { StateDigest } from '../../core/ports/storage.ts';
import { tryCall, type Caller, type Rpc } from '../../network/rpc/rpc.ts';

/** The leader's view of a group. */
export interface LedGroup {
  readonly self: ReplicaId;
  readonly term: Term;
  readonly lastIndex: LogIndex;
  readonly configuration: Configuration;
  /** The index of the configuration's entry. */
  readonly configurationIndex: LogIndex;
  /** The configuration is committed and not joint. */
  readonly settled: boolean;
}

export interface OwnDigestJob {
  readonly status: DigestJobStatus;
  cancel(): void;
}

export interface RoundPorts {
  readonly clock: Clock;
  readonly limits: Pick<ScrubConfig, 'timeoutMs' | 'askEveryMs' | 'askTimeoutMs' | 'silenceMs'>;
  readonly request: Caller['request'];
  /** Undefined if this node does not lead the group. */
  readonly group: () => LedGroup | undefined;
  readonly takeOwn: (index: LogIndex) => OwnDigestJob | 'busy' | 'passed';
}

export type RoundOutcome =
  /** The round was abandoned. */
  | { readonly type: 'void'; readonly reason: string }
  | {
      readonly type: 'compared';
      readonly verdict: Verdict;
      readonly group: LedGroup;
      /** The leader's own digest. */
      readonly digest: StateDigest;
      readonly digests: readonly ReplicaDigest[];
      /** The members that were not compared, each with the reason. */
      readonly leftOut: ReadonlyMap<ReplicaId, string>;
      readonly tookMs: number;
    };

interface Member {
  readonly id: DigestId;
  readonly node: NodeId;
  respondedAt: number;
  status: DigestResultResponse | { readonly type: 'excluded'; readonly reason: string };
}

export class DigestRound {
  readonly #ports: RoundPorts;
  readonly #partition: PartitionId;
  readonly #startedAt: number;
  #cancelled = false;
  #endWait: () => void = () => undefined;

  constructor(ports: RoundPorts, partition: PartitionId) {
    this.#ports = ports;
    this.#partition = partition;
    this.#startedAt = ports.clock.monotonicMs();
  }

  /** Makes `run` resolve soon with `void`. */
  cancel(): void {
    this.#cancelled = true;
    this.#endWait();
  }

  /** Call it once. */
  async run(): Promise<RoundOutcome> {
    const group = this.#ports.group();
    if (group === undefined || !group.settled) return abandoned('a membership change is in progress');
    const own = this.#ports.takeOwn(group.lastIndex);
    if (own === 'busy' || own === 'passed') return abandoned(`this node: ${own}`);
    const members = this.#membersOf(group);
    const outcome = await this.#coordinate(group, own, members);
    own.cancel();
    this.#notifyEnd(members, outcome.type === 'compared');
    return outcome;
  }

  async #coordinate(group: LedGroup, own: OwnDigestJob, members: readonly Member[]): Promise<RoundOutcome> {
    const { limits } = this.#ports;
    const responses = await Promise.all(members.map((member) => this.#begin(member)));
    if (responses.includes('later')) return abandoned('a member is busy or has already applied past the index');
    for (;;) {
      const status = this.#progress(group, own, members);
      if (status !== 'waiting') return status;
      if (this.#now() - this.#startedAt > limits.timeoutMs)
        return abandoned(`not all members finished within ${limits.timeoutMs} ms`);
      await this.#pause(limits.askEveryMs);
      await Promise.all(members.filter(isReading).map((member) => this.#poll(member)));
    }
  }

  #progress(group: LedGroup, own: OwnDigestJob, members: readonly Member[]): RoundOutcome | 'waiting' {
    if (this.#cancelled) return abandoned('cancelled');
    if (!isSame(group, this.#ports.group())) return abandoned('the leader or the membership changed');
    const newest = Math.max(...members.map(({ status }) => (status.type === 'taken' ? status.term : 0)));
    if (newest > group.term) return abandoned(`a member is already in term ${newest}`);
    if (own.status.type === 'failed') return abandoned(`this node: ${own.status.reason}`);
    const { voters } = group.configuration;
    const present = members.filter(({ status }) => status.type === 'reading' || status.type === 'taken');
    const presentVoters = [group.self, ...present.map(({ id }) => id.to)].filter((id) => voters.includes(id));
    if (!isMajority(presentVoters.length, voters.length)) return abandoned('too few members are participating');
    if (own.status.type === 'reading' || members.some(isReading)) return 'waiting';
    return this.#compare(group, own.status.digest, members);
  }

  #compare(group: LedGroup, digest: StateDigest, members: readonly Member[]): RoundOutcome {
    const digests: ReplicaDigest[] = [{ replicaId: group.self, sum: digest.sum }];
    const leftOut = new Map<ReplicaId, string>();
    for (const { id, status } of members) {
      if (status.type !== 'taken') leftOut.set(id.to, 'reason' in status ? status.reason : status.type);
      else if (status.version !== digest.version) leftOut.set(id.to, `it uses digest version ${status.version}`);
      else digests.push({ replicaId: id.to, sum: status.sum });
    }
    const verdict = verdictOf(group.configuration.voters, digests);
    const tookMs = Math.round(this.#now() - this.#startedAt);
    return { type: 'compared', verdict, group, digest, digests, leftOut, tookMs };
  }

  async #begin(member: Member): Promise<'begun' | 'later' | 'excluded'> {
    const response = await this.#request(member, digestBeginRpc, member.id);
    if (response === undefined) return this.#exclude(member, 'the digest request failed');
    member.respondedAt = this.#now();
    switch (response.type) {
      case 'begun':
        return 'begun';
      case 'busy':
      case 'passed':
        return 'later';
      case 'refused':
        return this.#exclude(member, response.reason);
      default:
        return unreachable(response);
    }
  }

  async #poll(member: Member): Promise<void> {
    const { silenceMs } = this.#ports.limits;
    const response = await this.#request(member, digestResultRpc, member.id);
    if (response !== undefined) {
      member.respondedAt = this.#now();
      member.status = response;
    } else if (this.#now() - member.respondedAt > silenceMs) {
      this.#exclude(member, 'it stopped responding');
    }
  }

  #exclude(member: Member, reason: string): 'excluded' {
    member.status = { type: 'excluded', reason };
    return 'excluded';
  }

  #request<Request, Response>(
    { node }: Member,
    rpc: Rpc<Request, Response>,
    request: Request,
  ): Promise<Response | undefined> {
    return tryCall(this.#ports, node, rpc, request, this.#ports.limits.askTimeoutMs);
  }

  /** Best effort: a member that misses this cancels its job after `silenceMs`. */
  #notifyEnd(members: readonly Member[], compared: boolean): void {
    for (const member of members) void this.#request(member, digestEndRpc, { ...member.id, compared });
  }

  #membersOf({ self, term, lastIndex, configuration }: LedGroup): Member[] {
    return membersOf(configuration)
      .filter((to) => to !== self)
      .map((to) => ({
        id: { partition: this.#partition, from: self, to, term, index: lastIndex },
        node: configuration.hosts.get(to) as NodeId,
        respondedAt: this.#now(),
        status: { type: 'reading' },
      }));
  }

  #now(): number {
    return this.#ports.clock.monotonicMs();
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancelTimer = this.#ports.clock.after(ms, resolve);
      this.#endWait = () => {
        cancelTimer();
        resolve();
      };
      if (this.#cancelled) this.#endWait();
    });
  }
}

function isReading({ status }: Member): boolean {
  return status.type === 'reading';
}

/** Whether the term and the membership are unchanged. */
function isSame(group: LedGroup, now: LedGroup | undefined): boolean {
  return now?.settled === true && now.term === group.term && now.configurationIndex === group.configurationIndex;
}

function abandoned(reason: string): RoundOutcome {
  return { type: 'void', reason };
}
