/**
 * Writes and reads the fields that replicas piggyback on Raft messages. The core ignores them.
 *
 * - Heartbeats and vote responses carry log time (`expiry/log-clock.ts`).
 * - Heartbeats carry a quorum-confirmed index and time, which bound the age of stale reads (`read/freshness.ts`).
 * - Heartbeat responses carry the node's term stamp, which confirms linearizable reads
 *   (`cluster/stamps/term-stamps.ts`).
 */
import type { Raft } from '../../core/raft/raft.ts';
import type { Heartbeat, HeartbeatResponse, Message, Term } from '../../core/raft/types.ts';
import type { LogClock } from './expiry/log-clock.ts';
import type { ReplicaLeadership } from './leadership.ts';
import type { MemberHosts } from './member-hosts.ts';
import type { TermStampService } from '../stamps/term-stamps.ts';
import type { CommitLag } from './read/commit-lag.ts';
import type { Freshness } from './read/freshness.ts';
import type { LinearizableReads } from './read/linearizable-reads.ts';

export interface MessageStampsOptions {
  readonly raft: Pick<Raft, 'term' | 'configuration' | 'committedBound'>;
  readonly leadership: Pick<ReplicaLeadership, 'leads' | 'term'>;
  readonly hosts: Pick<MemberHosts, 'hostOf'>;
  readonly logClock: Pick<LogClock, 'now' | 'reading' | 'follow'>;
  readonly freshness: Pick<Freshness, 'heartbeat' | 'heartbeatAcknowledged' | 'heard'>;
  readonly commitLag: Pick<CommitLag, 'heard'>;
  readonly reads: Pick<LinearizableReads, 'heard'>;
  readonly termStamps: Pick<TermStampService, 'current' | 'termEntered'> | undefined;
}

export class MessageStamps {
  readonly #options: MessageStampsOptions;
  /** The newest term of this replica that the node's term stamp reflects. */
  #stampedTerm: Term;

  constructor(options: MessageStampsOptions) {
    this.#options = options;
    this.#stampedTerm = options.raft.term;
  }

  /** Completes an outgoing message. */
  stamp(message: Message): Message {
    switch (message.type) {
      case 'VoteResponse':
        return { ...message, ...this.#options.logClock.reading() };
      case 'HeartbeatResponse':
        return { ...message, termStamp: this.#termStamp(message.term) };
      case 'Heartbeat':
        return this.#stampHeartbeat(message);
      default:
        return message;
    }
  }

  /** Reads an incoming message, before the core steps it. */
  observe(message: Message): void {
    const { logClock, freshness, commitLag } = this.#options;
    switch (message.type) {
      case 'AppendEntriesRequest':
        return commitLag.heard(message.term, message.leaderCommit);
      case 'VoteResponse':
        return logClock.follow(message);
      case 'Heartbeat':
        logClock.follow({ timeTerm: message.term, logTime: message.logTime });
        // A heartbeat's `leaderCommit` is capped at what this replica holds, so it shows no lag.
        if (message.freshTime > 0)
          commitLag.heard(message.term, message.freshIndex, message.logTime - message.freshTime);
        return freshness.heard(message.term, message);
      case 'HeartbeatResponse':
        return this.#observeHeartbeatResponse(message);
      default:
        return;
    }
  }

  /**
   * Changes the node's term stamp if the core has entered a new term.
   *
   * Safety: call this in the same event loop step as any input that can change the term. Otherwise the node could still
   * confirm a read for the leader of the old term.
   */
  noteTerm(): void {
    const { raft, termStamps } = this.#options;
    if (raft.term === this.#stampedTerm) return;
    this.#stampedTerm = raft.term;
    termStamps?.termEntered();
  }

  /** A response that waited for the disk may belong to an earlier term. It gets 0, which means no stamp. */
  #termStamp(term: Term): number {
    const { raft, termStamps } = this.#options;
    return term === this.#stampedTerm && term === raft.term ? (termStamps?.current ?? 0) : 0;
  }

  #stampHeartbeat(heartbeat: Heartbeat): Heartbeat {
    const { raft, logClock, freshness } = this.#options;
    const logTime = logClock.now();
    const { configuration } = raft.configuration;
    const { freshIndex, freshTime } = freshness.heartbeat(logTime, raft.committedBound(), configuration);
    return { ...heartbeat, logTime, freshIndex, freshTime };
  }

  #observeHeartbeatResponse({ from, term, logTime, termStamp }: HeartbeatResponse): void {
    const { raft, leadership, hosts, freshness, reads } = this.#options;
    if (!leadership.leads || term !== leadership.term) return;
    freshness.heartbeatAcknowledged(from, logTime, raft.configuration.configuration);
    const nodeId = hosts.hostOf(from);
    if (nodeId !== undefined) reads.heard({ replicaId: from, nodeId, termStamp });
  }
}
