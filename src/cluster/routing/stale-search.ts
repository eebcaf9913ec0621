/** Judges the responses that one stale read gets from the replicas of a partition. */
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Moved, Restoring } from '../replica/outcomes.ts';
import type { KvOutcome, KvRequest, StaleValue } from './requests.ts';

export type StaleRequest = Extract<KvRequest, { type: 'stale' }>;

/** Well above the 300 ms by which a healthy follower can lag. */
const freshMsMax = 1000;

export class StaleSearch {
  readonly #request: StaleRequest;
  readonly #partition: PartitionId;
  /**
   * A replica that is catching up can serve the read. Only a fresh result ends the search then, because a peer that is
   * cut off from the leader may be even older than that replica.
   */
  #hasLastResort: boolean;
  /** The freshest result within the request's limit, and the freshest one beyond it. */
  #accepted: StaleValue | undefined;
  #rejected: StaleValue | undefined;
  #refusal: KvOutcome | undefined;

  /** `hasLastResort`: the local replica is catching up, and will be read last. */
  constructor(request: StaleRequest, partition: PartitionId, hasLastResort: boolean) {
    this.#request = request;
    this.#partition = partition;
    this.#hasLastResort = hasLastResort;
  }

  get hasLastResort(): boolean {
    return this.#hasLastResort;
  }

  /** Whether `found` is the read's outcome. Otherwise it is kept for `best`. */
  endsWith(found: StaleValue | Restoring | Moved): boolean {
    if (found.type === 'restoring') return true;
    if (found.type === 'no_leader') {
      this.#refusal = found;
      // A child's replica that is not open yet may only be lagging. One that has given the key up ends the search.
      return found.moved.children.length > 0;
    }
    if (boundOf(found) > this.#request.stalenessMsMax) {
      if (this.#rejected === undefined || boundOf(found) < boundOf(this.#rejected)) this.#rejected = found;
      return false;
    }
    if (found.catchingUp === true) this.#hasLastResort = true;
    else if (!this.#hasLastResort || found.stalenessMs <= freshMsMax) return true;
    if (this.#accepted === undefined || found.stalenessMs < this.#accepted.stalenessMs) this.#accepted = found;
    return false;
  }

  refused(refusal: KvOutcome): void {
    this.#refusal = refusal;
  }

  /** The outcome if no response has ended the search. */
  best(): KvOutcome {
    if (this.#accepted !== undefined) return this.#accepted;
    if (this.#rejected !== undefined) return tooStale(this.#rejected, this.#request);
    return this.#refusal ?? noReplica(this.#partition);
  }
}

function boundOf(found: StaleValue): number {
  return found.estimated ? Infinity : found.stalenessMs;
}

function noReplica(partition: PartitionId): KvOutcome {
  return { type: 'no_leader', partition, detail: `no replica of partition ${partition} is reachable` };
}

function tooStale({ origin, stalenessMs, estimated }: StaleValue, { stalenessMsMax }: StaleRequest): KvOutcome {
  const { partition, nodeId } = origin;
  const age = estimated
    ? `${nodeId} has not caught up with a leader since it started`
    : `the freshest reachable replica, on ${nodeId}, is ${stalenessMs} ms old`;
  return { type: 'too_stale', partition, detail: `${age}; the requested maximum staleness is ${stalenessMsMax} ms` };
}
