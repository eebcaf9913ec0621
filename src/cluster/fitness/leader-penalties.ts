/**
 * One node's record of its peers' incidents. A single incident, such as a crash, is only remembered. The next one starts
 * a penalty, which ends once the peer has had no incident for its whole length. A relapse doubles that length.
 */
import type { Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';

export const unfitCauses = ['stalls', 'disconnects', 'loses_leaderships', 'slow', 'cut_link', 'thin_link'] as const;
export type UnfitCause = (typeof unfitCauses)[number];

export interface Penalty {
  readonly nodeId: NodeId;
  /** The cause of the latest incident. */
  readonly cause: UnfitCause;
  /** The time that is left, unless there is another incident. */
  readonly remainingMs: number;
}

export const penaltyMsMin = 15_000;
export const penaltyMsMax = 120_000;
/** A peer's record is erased this long after its penalty has ended, or after its only incident. */
const forgivenAfterMs = 120_000;
/** One fault shows in several ways: a long freeze closes connections, and is then reported as a stall. */
const sameIncidentMs = 3000;

/** Times are on the monotonic clock. */
interface PeerRecord {
  cause: UnfitCause;
  /** 0 after the first incident. */
  penaltyMs: number;
  endsAt: number;
  sameIncidentUntil: number;
  /** The latest incident was the loss of the connection, which has not returned since. */
  awaitsReconnect: boolean;
}

export class Penalties {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #records = new Map<NodeId, PeerRecord>();

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** `isRepeated` says that the trouble is known to have lasted, so that it needs no second incident. */
  incident(nodeId: NodeId, cause: UnfitCause, { isRepeated }: { readonly isRepeated: boolean }): void {
    const now = this.#clock.monotonicMs();
    const last = this.#recordOf(nodeId);
    if (last !== undefined && now < last.sameIncidentUntil) return;
    const penaltyMs = last === undefined && !isRepeated ? 0 : nextPenaltyMs(last, now);
    this.#records.set(nodeId, {
      cause,
      penaltyMs,
      endsAt: now + penaltyMs,
      sameIncidentUntil: now + sameIncidentMs,
      awaitsReconnect: cause === 'disconnects',
    });
  }

  /** A disconnection ends only now, so the time in which the peer must be well starts now. */
  reconnected(nodeId: NodeId): void {
    const record = this.#recordOf(nodeId);
    if (record?.awaitsReconnect !== true) return;
    const now = this.#clock.monotonicMs();
    record.awaitsReconnect = false;
    record.endsAt = now + record.penaltyMs;
    record.sameIncidentUntil = now + sameIncidentMs;
  }

  has(nodeId: NodeId): boolean {
    return this.#clock.monotonicMs() < (this.#records.get(nodeId)?.endsAt ?? -Infinity);
  }

  running(): Penalty[] {
    const now = this.#clock.monotonicMs();
    return [...this.#records].flatMap(([nodeId, { cause, endsAt }]) =>
      now < endsAt ? { nodeId, cause, remainingMs: Math.ceil(endsAt - now) } : [],
    );
  }

  #recordOf(nodeId: NodeId): PeerRecord | undefined {
    const record = this.#records.get(nodeId);
    return record !== undefined && this.#clock.monotonicMs() < record.endsAt + forgivenAfterMs ? record : undefined;
  }
}

function nextPenaltyMs(last: PeerRecord | undefined, now: number): number {
  if (last === undefined || last.penaltyMs === 0) return penaltyMsMin;
  return now < last.endsAt ? last.penaltyMs : Math.min(penaltyMsMax, 2 * last.penaltyMs);
}
