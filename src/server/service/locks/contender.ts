/** The reads and writes of one contender for a lock. The caller has authorized them. */
import { assert } from '../../../base/assert.ts';
import type { Origin } from '../../../cluster/replica/outcomes.ts';
import { isSameLeadership, type KvOutcome, type KvRequest } from '../../../cluster/routing/requests.ts';
import type { Account } from '../../../cluster/scheduler/account.ts';
import { encodeCommand } from '../../../core/kv/command.ts';
import type { Operation } from '../../../core/kv/commands/operation.ts';
import type { PutOperation } from '../../../core/kv/commands/put.ts';
import type { Comparison } from '../../../core/kv/commands/transaction.ts';
import { unconditional, type OperationResult, type ValueRecord } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import { namesLease, type Lease, type LeaseId } from '../leases/leases.ts';
import { LeasePartitions, refusalOf } from '../leases/partitions.ts';
import { isRefusal, refusal, rejections, type Refusal } from '../refusal.ts';
import type { ContenderPosition } from './queue.ts';

/** Distinguishes a contender's key from one that was written directly, whose revision other keys may share. */
const contentType = 'text/plain; charset=utf-8; flotilla=lock';

/** `outdated`: the key exists, but was created before a forced recovery or a restore. */
export type Presence = 'present' | 'gone' | 'outdated';

/** A release found that the key is gone, or has another revision than the token. */
export interface NotHeld {
  readonly type: 'not_held';
}

interface AppliedTransaction {
  readonly type: 'transaction';
  readonly succeeded: boolean;
  readonly results: readonly OperationResult[];
}

export class ContenderSteps {
  readonly key: Buffer;
  readonly #ports: ServicePorts;
  readonly #deadlineAt: () => number;
  readonly #account: Account | undefined;
  /** The leader that served this contender's latest transaction, or found its place. */
  #lastLeader: Origin | undefined;

  /** Set once the lease is prepared for this partition. The contender joins the queue in no other. */
  preparedIn: PartitionId | undefined;

  /** `deadlineAt` gives the deadline of a step that starts now. */
  constructor(ports: ServicePorts, key: Buffer, deadlineAt: () => number, account: Account | undefined) {
    this.key = key;
    this.#ports = ports;
    this.#deadlineAt = deadlineAt;
    this.#account = account;
  }

  putOf(lease: LeaseId, value: Uint8Array): PutOperation {
    return { type: 'put', key: this.key, value, contentType, ttlMs: 0, conditions: unconditional, lease };
  }

  /**
   * Joins the queue, or finds the place of an earlier request with the same lease. A key that was written directly, or
   * has the revision `outdated`, is replaced, which moves it to the end.
   *
   * Safety: a transaction has a log entry of its own. Plain puts may share one, and two contenders would then have the
   * same token.
   */
  async enqueue(lease: LeaseId, value: Uint8Array, outdated: number | undefined): Promise<ContenderPosition | Refusal> {
    const { key } = this;
    for (let revision = 0; ;) {
      const applied = await this.#transact([{ key, revision }], [this.putOf(lease, value)], [{ type: 'get', key }]);
      if (isRefusal(applied)) return applied;
      const [result] = applied.results;
      if (result?.type === 'put') return { key, revision: result.revision };
      const record = result?.type === 'value' ? result.record : undefined;
      revision = record?.revision ?? 0;
      const isUsable = record !== undefined && revision !== outdated && (await this.#isLeased(record, lease));
      if (isUsable !== false) return isUsable === true ? { key, revision } : isUsable;
    }
  }

  /** The place of an earlier request, if usable. `isVerified` says that a place is known to belong to the lease. */
  async find(
    lease: LeaseId,
    isVerified: (place: ContenderPosition) => boolean,
  ): Promise<ContenderPosition | Refusal | undefined> {
    const { key } = this;
    const found = await this.#send({ type: 'read', key });
    if (found.type !== 'value') return refusalOf(found);
    if (found.record === undefined) return undefined;
    this.#lastLeader = found.origin;
    const place = { key, revision: found.record.revision };
    const isUsable = isVerified(place) || (await this.#isLeased(found.record, lease));
    if (typeof isUsable !== 'boolean') return isUsable;
    return isUsable ? place : undefined;
  }

  /**
   * Safety: a forced recovery can bring back a contender that had finished, after a later one was granted the lock. Its
   * token is then too low, so only a key of the partition's current generation counts as present.
   */
  async presence({ key, revision }: ContenderPosition): Promise<Presence | Refusal> {
    const partition = this.#ports.backend.partitionOf(key);
    const [found, now] = await Promise.all([
      this.#send({ type: 'read', key }),
      this.#send({ type: 'point', partition, ignoresIntents: true }),
    ]);
    if (found.type !== 'value') return refusalOf(found);
    if (now.type !== 'point') return refusalOf(now);
    if (found.record?.revision !== revision) return 'gone';
    return found.record.generation === now.point.generation ? 'present' : 'outdated';
  }

  /**
   * Returns the lease if this node's own state shows that the place is present and the lease is live, which saves a
   * hand-off its round of reads. Undefined proves nothing. From revision `firstSince` on, no contender is ahead.
   *
   * Safety: this replica served a transaction or a linearizable read of this request. So its applied state was the
   * partition's latest at some moment of the request, even if the replica has been deposed since.
   */
  confirmLocally(place: ContenderPosition, id: LeaseId, firstSince: number): Lease | undefined {
    const state = this.#ports.backend.appliedRead(place.key, id);
    if (state === undefined || state.revision < firstSince) return undefined;
    const { origin, header, lease, generation, logTime } = state;
    if (!this.wasServedBy(origin)) return undefined;
    if (header?.revision !== place.revision || header.generation !== generation) return undefined;
    // Only a lease's home knows its deadline.
    if (id.home !== origin.partition || lease?.state !== 'active' || lease.expiresAt <= logTime) return undefined;
    return { type: 'lease', id, ttlMs: lease.ttlMs, remainingMs: lease.expiresAt - logTime, owner: lease.owner };
  }

  wasServedBy(leader: Origin): boolean {
    return this.#lastLeader !== undefined && isSameLeadership(leader, this.#lastLeader);
  }

  /**
   * Leaves the queue, unless all of `ahead` have left it already.
   *
   * Safety: the key is deleted only while another is before it. Once it is first, a retry of this request may have been
   * granted the lock on another node, and its client would lose the lock without knowing.
   */
  async leave(place: ContenderPosition, ahead: Iterable<ContenderPosition>): Promise<'left' | 'first' | Refusal> {
    const { key } = this;
    for (const other of ahead) {
      const applied = await this.#transact([place, other], [this.#delete()], [{ type: 'get', key }]);
      if (isRefusal(applied)) return applied;
      const [result] = applied.results;
      if (result?.type !== 'value' || result.record.revision !== place.revision) return 'left';
    }
    return 'first';
  }

  /**
   * Deletes the key. With a token, only if it is still the key's revision.
   *
   * Safety: a revision never returns, so at most one attempt with a token has an effect, however late it arrives. One
   * whose leader has not responded is therefore repeated. Without a token, it could still remove the lease's next hold.
   */
  async release(token: number | undefined): Promise<Refusal | NotHeld | undefined> {
    const compare = token === undefined ? [] : [{ key: this.key, revision: token }];
    const applied = await this.#transact(compare, [this.#delete()], []);
    if (!isRefusal(applied)) return applied.succeeded ? undefined : { type: 'not_held' };
    if (token === undefined || applied.code !== 'outcome_unknown') return applied;
    const repeated = await this.#transact(compare, [this.#delete()], []);
    // A key that is gone may have been deleted by the first attempt, so it does not show that the lock was broken.
    return !isRefusal(repeated) && repeated.succeeded ? undefined : applied;
  }

  /** A direct put can keep the content type but detach the lease. Such a key would hold the lock forever. */
  async #isLeased(record: ValueRecord, lease: LeaseId): Promise<boolean | Refusal> {
    if (record.contentType !== contentType) return false;
    const partitions = new LeasePartitions(this.#ports, this.#deadlineAt(), this.#account);
    const attached = await partitions.keys(partitions.layout.ownerOf(this.key), [lease]);
    return isRefusal(attached) ? attached : attached.more || attached.keys.some((key) => this.key.equals(key));
  }

  #delete(): Operation {
    return { type: 'delete', key: this.key, conditions: unconditional };
  }

  async #transact(
    places: readonly ContenderPosition[],
    then: Operation[],
    otherwise: Operation[],
  ): Promise<AppliedTransaction | Refusal> {
    const compare = places.map(({ key, revision }): Comparison => {
      return { key, revision, exists: undefined, version: undefined, value: undefined };
    });
    const body = encodeCommand({ type: 'transaction', compare, then, otherwise });
    const outcome = await this.#send(
      { type: 'write', key: this.key, body },
      then.some(namesLease) ? this.preparedIn : undefined,
    );
    if (outcome.type !== 'done') return refusalOf(outcome);
    this.#lastLeader = outcome.origin;
    const { result } = outcome;
    if (result.type === 'aborted') return rejections[result.reason];
    if (result.type === 'result_too_large') return refusal('value_too_large', tooLarge);
    assert(result.type === 'transaction', 'a transaction has a result of its kind');
    return result;
  }

  #send(request: KvRequest, partition?: PartitionId): Promise<KvOutcome> {
    return this.#ports.backend.execute(request, {
      route: 'forward',
      hops: 0,
      deadlineAt: this.#deadlineAt(),
      partition,
      account: this.#account,
    });
  }
}

const tooLarge =
  "The contender's key was overwritten with a very large value. Release the lock, then acquire it again.";
