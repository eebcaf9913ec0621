/**
 * Checks two properties of scrubbing. Healthy replicas have the same digest at the same index, whatever is written,
 * moved or installed meanwhile, so none is ever reported as different. A corrupt replica is eventually reported.
 */
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { StateDigest, StateSlice } from '../../../../src/core/ports/storage.ts';
import { Violation } from '../violation.ts';

interface SeenDigest {
  readonly nodeId: NodeId;
  readonly sum: string;
}

interface ComputedDigest {
  readonly index: number;
  readonly digest: StateDigest;
  readonly slice?: StateSlice | undefined;
}

export class DigestChecker {
  count = 0;
  onReported: (nodeId: NodeId, partition: PartitionId, reason: string) => void = () => undefined;
  readonly #violated: (violation: unknown) => void;
  /** The first digest seen, by partition, index and slice. */
  readonly #digests = new Map<string, SeenDigest>();
  corruptions = 0;
  /** Replicas with a corrupt value that has not been detected yet. */
  readonly #corrupt = new Set<string>();

  readonly #now: () => number;
  readonly #comparedAt = new Map<PartitionId, number>();

  constructor(violated: (violation: unknown) => void, now: () => number = () => 0) {
    this.#violated = violated;
    this.#now = now;
  }

  /** When a second node last finished a digest of this partition at the same index as another. -1 if none has. */
  comparedAt(partition: PartitionId): number {
    return this.#comparedAt.get(partition) ?? -1;
  }

  /** Records that a value of this replica is now permanently corrupt on disk. */
  corrupted(nodeId: NodeId, partition: PartitionId): void {
    this.corruptions += 1;
    this.#corrupt.add(`${nodeId}/${partition}`);
  }

  computed(nodeId: NodeId, partition: PartitionId, { index, digest, slice }: ComputedDigest): void {
    this.count += 1;
    if (this.#corrupt.has(`${nodeId}/${partition}`)) return;
    const sum = Buffer.from(digest.sum).toString('hex');
    const part = slice === undefined ? '' : `${Buffer.from(slice.from).toString('hex')}+${slice.bytesMax}`;
    const place = `${partition}/${index}/${part}`;
    const known = this.#digests.get(place);
    if (known !== undefined && known.nodeId !== nodeId) this.#comparedAt.set(partition, this.#now());
    if (known === undefined) this.#digests.set(place, { nodeId, sum });
    else if (known.sum !== sum) {
      const what = `the digest at index ${index} is ${known.sum} on ${known.nodeId}, but ${sum} on ${nodeId}`;
      this.#violated(new Violation('digests', what, partition));
    }
    if (digest.miscounted === undefined) return;
    const what = `${nodeId} has a stored state that differs from its counters at index ${index}: ${digest.miscounted}`;
    this.#violated(new Violation('digests', what, partition));
  }

  reported(nodeId: NodeId, partition: PartitionId, reason: string): void {
    this.onReported(nodeId, partition, reason);
    // A healthy replica will replace this one.
    if (this.#corrupt.delete(`${nodeId}/${partition}`)) return;
    this.#violated(new Violation('digests', `${nodeId} is healthy, but is reported as corrupt: ${reason}`, partition));
  }

  /** The replica was removed from its group, so it is no longer compared. */
  removed(nodeId: NodeId, partition: PartitionId): void {
    this.#corrupt.delete(`${nodeId}/${partition}`);
  }

  /** Lists the replicas whose corruption is still undetected, or returns undefined if there are none. */
  undetected(): string | undefined {
    return this.#corrupt.size === 0 ? undefined : [...this.#corrupt].join(', ');
  }
}
