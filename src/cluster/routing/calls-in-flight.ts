/**
 * Tells a call to a leader when this node learns of that leader's successor. A frozen leader keeps its connections
 * open, so the call would otherwise wait for the transport's silence timeout, long after the election.
 */
import type { Clock } from '../../base/clock.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';

/** A partition that the called node was taken to lead, and in which term. */
export interface AssumedLeadership {
  readonly partition: PartitionId;
  readonly term: number;
}

export interface CallInFlight {
  readonly nodeId: NodeId;
  readonly leaderships: readonly AssumedLeadership[];
  readonly onReplaced: () => void;
  /** Its position among the calls, or -1 once it has been removed. */
  at: number;
}

export class CallsInFlight {
  /** In no order. Every forwarded request passes through it, and a `Set` would cost several times as much. */
  readonly #calls: CallInFlight[] = [];

  /**
   * Calls `onReplaced` once another node is known to lead one of the partitions in a later term, unless `remove` was
   * called first. The call itself goes on, and may still have its effect.
   */
  add(nodeId: NodeId, leaderships: readonly AssumedLeadership[], onReplaced: () => void): CallInFlight {
    const call = { nodeId, leaderships, onReplaced, at: this.#calls.length };
    this.#calls.push(call);
    return call;
  }

  /** Returns false if the call's leader has been replaced. */
  remove(call: CallInFlight): boolean {
    if (call.at < 0) return false;
    const last = this.#calls.pop() as CallInFlight;
    if (last !== call) {
      this.#calls[call.at] = last;
      last.at = call.at;
    }
    call.at = -1;
    return true;
  }

  /** Settles like `response`, or with 'replaced' as `add` describes. */
  unlessReplaced<Response>(
    response: Promise<Response>,
    nodeId: NodeId,
    leaderships: readonly AssumedLeadership[],
  ): Promise<Response | 'replaced'> {
    return new Promise((resolve, reject) => {
      const call = this.add(nodeId, leaderships, () => resolve('replaced'));
      response.then(
        (value) => this.remove(call) && resolve(value),
        // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- The transport's failure is passed on.
        (failure: unknown) => this.remove(call) && reject(failure),
      );
    });
  }

  leaderKnown(id: PartitionId, leader: LeaderHint): void {
    const isEarlier = ({ partition, term }: AssumedLeadership): boolean => partition === id && term < leader.term;
    const replaced = this.#calls.filter((call) => call.nodeId !== leader.nodeId && call.leaderships.some(isEarlier));
    for (const call of replaced) if (this.remove(call)) call.onReplaced();
  }
}

interface GracePorts {
  readonly clock: Clock;
  readonly transport: Pick<Transport, 'roundTripMs'>;
}

const graceMs = 250;
/** The replaced leader may need its successor for its last steps. */
const graceRoundTrips = 4;

/**
 * Gives a replaced leader a moment to respond, and then resolves with undefined. It is for a call whose result is
 * better than that of a repetition. After a leadership transfer, the old leader is healthy and about to send it.
 */
export function withinGrace<Response>(
  { clock, transport }: GracePorts,
  peer: NodeId,
  response: Promise<Response>,
): Promise<Response | undefined> {
  const waitMs = graceMs + Math.ceil(graceRoundTrips * (transport.roundTripMs(peer) ?? 0));
  return new Promise((resolve, reject) => {
    const cancel = clock.after(waitMs, () => resolve(undefined));
    response.finally(cancel).then(resolve, reject);
  });
}
