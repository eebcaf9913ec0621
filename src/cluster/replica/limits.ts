import type { RaftLimits } from '../../core/raft/types.ts';
import type { CompactionLimits } from './compaction.ts';
import type { SweepLimits } from './expiry/sweeper.ts';
import type { ProposalBatchLimits } from './write/batch-proposals.ts';

export interface ReplicaLimits extends RaftLimits, CompactionLimits, SweepLimits, ProposalBatchLimits {
  /** A sweep that is not applied within this time is abandoned, and its items are looked up again. */
  readonly sweepTimeoutMs: number;
  /** With this many idempotency records, new requests with an idempotency key are refused. */
  readonly idempotencyEntriesMax: number;
  readonly tickMs: number;
  readonly mailboxMessagesMax: number;
  readonly pendingRequestsMax: number;
  /** The number of concurrent range reads from storage. */
  readonly readiesPerTurnMax: number;
  /** Proposals are refused while the node has more staged bytes than this that are not durable yet. */
  readonly pendingBytesMax: number;
  readonly earlyCampaignDelayMs: number;
  readonly compactEntriesMax: number;
  /** A new replica receives a larger log only after a snapshot. */
  readonly replayedBytesMax: number;
  /**
   * Multiplies the fixed limits of the leader and of the state machine (`CommandStamp`), so that one partition can take
   * the load of this many.
   */
  readonly limitFactor: number;
}
