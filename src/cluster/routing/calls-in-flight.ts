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

interface CallInFlight {
  readonly nodeId: NodeId;
  readonly leaderships: readonly AssumedLeadership[];
  readonly resolve: (result: 'replaced') => void;
}

export class CallsInFlight {
  readonly #calls = new Set<CallInFlight>();

  /**
   * Settles like `response`, or with 'replaced' once another node is known to lead one of the partitions in a later
   * term. The call itself goes on, and may still have its effect.
   */
  unlessReplaced<Response>(
    response: Promise<Response>,
    nodeId: NodeId,
    leaderships: readonly AssumedLeadership[],
  ): Promise<Response | 'replaced'> {
    return new Promise((resolve, reject) => {
      const call = { nodeId, leaderships, resolve };
      this.#calls.add(call);
      response.then(
        (value) => this.#calls.delete(call) && resolve(value),
        // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- The transport's failure is passed on.
        (failure: unknown) => this.#calls.delete(call) && reject(failure),
      );
    });
  }

  leaderKnown(id: PartitionId, leader: LeaderHint): void {
    for (const call of this.#calls) {
      if (call.nodeId === leader.nodeId) continue;
      if (!call.leaderships.some(({ partition, term }) => partition === id && term < leader.term)) continue;
      this.#calls.delete(call);
      call.resolve('replaced');
    }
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
