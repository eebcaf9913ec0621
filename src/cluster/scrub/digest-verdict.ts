/**
 * Compares the digests of a group's replicas. Safety: a replica is reported as diverged only if a majority of all
 * voters agrees on another digest. Without such a majority, there is no way to tell which state is right.
 */
import type { ReplicaId } from '../../core/raft/types.ts';

export interface ReplicaDigest {
  readonly replicaId: ReplicaId;
  readonly sum: Uint8Array;
}

export type DigestComparison =
  /** All digests are equal. */
  | { readonly type: 'agree' }
  | {
      readonly type: 'differ';
      /** The majority's digest. */
      readonly sum: Uint8Array;
      /** The voters that have it. */
      readonly holders: readonly ReplicaId[];
      /** The voters and learners that have another. */
      readonly odd: readonly ReplicaId[];
    }
  /** The digests differ, and none has a majority. */
  | { readonly type: 'split' };

export function verdictOf(voters: readonly ReplicaId[], digests: readonly ReplicaDigest[]): DigestComparison {
  const bySum = new Map<string, ReplicaDigest[]>();
  for (const digest of digests) {
    const key = Buffer.from(digest.sum).toString('hex');
    bySum.getOrInsert(key, []).push(digest);
  }
  if (bySum.size <= 1) return { type: 'agree' };
  for (const [key, same] of bySum) {
    const holders = same.map(({ replicaId }) => replicaId).filter((id) => voters.includes(id));
    if (!isMajority(holders.length, voters.length)) continue;
    const odd = [...bySum].flatMap(([other, digested]) => (other === key ? [] : digested));
    return { type: 'differ', sum: Buffer.from(key, 'hex'), holders, odd: odd.map(({ replicaId }) => replicaId) };
  }
  return { type: 'split' };
}

/** Whether a majority of the voters has one digest, so that no further digest can change which state is right. */
export function hasMajority(voters: readonly ReplicaId[], digests: readonly ReplicaDigest[]): boolean {
  const sums = digests.filter(({ replicaId }) => voters.includes(replicaId)).map(({ sum }) => sum);
  return sums.some((sum) => isMajority(sums.filter((other) => Buffer.compare(sum, other) === 0).length, voters.length));
}

export function isMajority(count: number, voters: number): boolean {
  return 2 * count > voters;
}
