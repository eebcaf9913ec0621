/**
 * Checks two properties of scrubbing. Healthy replicas have the same digest at the same index, whatever is written,
 * moved or installed meanwhile, so none is ever reported as different. A corrupt replica is eventually reported.
 */
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { StateDigest } from '../../../core/ports/storage.ts';
import { Violation } from '../violation.ts';

interface Summed {
  readonly nodeId: NodeId;
  readonly sum: string;
}

export class DigestJudge {
  /** The number of digests computed. */
  count = 0;
  /** Called for each replica that is reported as different. */
  onTold: (nodeId: NodeId, partition: PartitionId, reason: string) => void = () => undefined;
  readonly #violated: (violation: unknown) => void;
  /** The first digest seen, by partition and index. */
  readonly #summed = new Map<string, Summed>();
  /** The number of replicas that were corrupted. */
  damaged = 0;
  /** Replicas with a corrupt value that has not been detected yet. */
  readonly #rotten = new Set<string>();

  constructor(violated: (violation: unknown) => void) {
    this.#violated = violated;
  }

  /** Records that a value of this replica is now permanently corrupt on disk. */
  rotten(nodeId: NodeId, partition: PartitionId): void {
    this.damaged += 1;
    this.#rotten.add(`${nodeId}/${partition}`);
  }

  /** A replica has computed the digest of its state at `index`. */
  summed(nodeId: NodeId, partition: PartitionId, { index, digest }: { index: number; digest: StateDigest }): void {
    this.count += 1;
    if (this.#rotten.has(`${nodeId}/${partition}`)) return;
    const sum = Buffer.from(digest.sum).toString('hex');
    const place = `${partition}/${index}`;
    const known = this.#summed.get(place);
    if (known === undefined) this.#summed.set(place, { nodeId, sum });
    else if (known.sum !== sum) {
      const what = `the state of index ${index} comes to ${known.sum} on ${known.nodeId}, and to ${sum} on ${nodeId}`;
      this.#violated(new Violation('digests', what, partition));
    }
    if (digest.miscounted === undefined) return;
    const what = `${nodeId} has stored something else than it has counted at index ${index}: ${digest.miscounted}`;
    this.#violated(new Violation('digests', what, partition));
  }

  told(nodeId: NodeId, partition: PartitionId, reason: string): void {
    this.onTold(nodeId, partition, reason);
    // A healthy replica will replace this one.
    if (this.#rotten.delete(`${nodeId}/${partition}`)) return;
    this.#violated(new Violation('digests', `${nodeId} is whole, and is told: ${reason}`, partition));
  }

  /** The replica was removed from its group, so it is no longer compared. */
  leftOut(nodeId: NodeId, partition: PartitionId): void {
    this.#rotten.delete(`${nodeId}/${partition}`);
  }

  /** Lists the replicas whose corruption is still undetected, or returns undefined if there are none. */
  unfound(): string | undefined {
    return this.#rotten.size === 0 ? undefined : [...this.#rotten].join(', ');
  }
}
