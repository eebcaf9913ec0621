/**
 * Bugs that real stores have shipped, each a switch that the simulator turns on to prove that it would find it. All are off
 * unless `plant` was called, which only the simulator may import; everybody else sees `planted.ts` (config/rooms.js).
 * A switch is read at the mutated line and nowhere else.
 */

/** Each bug, in one sentence. */
export const bugDescriptions = {
  'vote-before-durable': 'A vote is granted before it is durable, so a replica can vote again after a crash.',
  'term-and-vote-apart':
    'Term and vote are written in separate batches and the response waits only for the first, so a crash between ' +
    'them loses the vote.',
  'vote-erased-on-step-down':
    'A replica that steps down within a term forgets its vote and can vote again in that term.',
  'old-term-counted': 'A leader commits an entry of an earlier term by counting replicas (paper 5.4.2, figure 8).',
  'matching-suffix-truncated':
    'A follower truncates its log after the last entry of every AppendEntries, so a delayed message removes ' +
    'newer entries.',
  'commit-beyond-verified':
    "A follower caps the leader's commit index at the end of its own log instead of the last entry that the " +
    'message verified.',
  'duplicate-vote-counted': "A duplicate vote response counts as another voter's vote.",
  'read-before-noop': 'A new leader chooses a read index before the no-op of its term is committed.',
  'fresh-before-noop':
    'A new leader trusts its commit index before the no-op of its term is committed, so replicas that lack the ' +
    "previous leader's last writes are reported as fresh.",
  'read-by-clock': 'A leader serves reads without contacting a quorum until its own clock makes it step down.',
  'stamp-outlives-term':
    "A node's term stamp does not change when one of its replicas enters a new term, so it confirms reads for a " +
    'deposed leader.',
  'old-heartbeat-confirms':
    'The response to a stale heartbeat carries the new term and the old read round, so a re-elected sender ' +
    'counts it toward a round of the new term.',
  'applied-index-apart': 'The applied index is written in an earlier batch than the values it covers.',
  'own-append-counted-early': 'A leader counts its own entries as durable before fsync returns.',
  'fsync-error-swallowed': 'A batch whose write or fsync failed is treated as durable.',
  'install-state-before-index':
    'An installed snapshot becomes the live state before the log is reset to follow it, so a crash in between ' +
    'leaves the state ahead of the log.',
  'pre-vote-refreshes-contact': 'A pre-vote request counts as contact with the leader, so a dead leader appears alive.',
  'change-before-noop': 'A leader changes the membership before an entry of its own term is committed.',
  'removed-replica-votes':
    'A candidate uses the last committed configuration instead of the newest in its log, so removed voters can ' +
    'elect it.',
  'transfer-to-lagging': 'A leader transfers leadership to a replica that lacks part of its log.',
  'compacted-prev-truncates':
    'A follower treats a compacted prevLogIndex as a conflict and drops the entries above its commit index.',
  'quiesced-reads-without-quorum': 'The leader of a quiesced group serves reads without contacting a quorum.',
  'scan-skips-at-border':
    'A range scan resumes after the first key that did not fit in the previous page, so that key is skipped.',
  'dead-id-founded-again':
    'At startup a node recreates a removed and destroyed replica from the partition map, and the replica votes ' +
    'again with no record of its earlier votes.',
  'emptied-let-in-unpurged':
    'A wiped node is admitted as new while its old replicas are still members, so they vote again with no record ' +
    'of their earlier votes.',
  'emptied-not-buried':
    'A wiped node is not told which of its replica ids were removed, so it recreates its old replicas.',
  'destroyed-without-tombstone': "A removed replica's data is deleted without writing a tombstone.",
  'directory-before-group':
    "The directory lists a partition's new members before the membership change completes, so a lost change " +
    'leaves it permanently wrong.',
  'source-leaves-first': 'A move removes the source replica before adding the target replica.',
  'retired-before-empty':
    'A drained node is removed from the cluster before it learns that its replicas were removed, so its data is ' +
    'never deleted.',
  'in-doubt-until-restart':
    "A replica's quarantine is kept only in memory, so after a restart it votes and acknowledges despite having " +
    'lost data.',
  'digest-of-places':
    'The state digest includes where records are stored, so a state installed from a snapshot differs from one ' +
    'built locally.',
  'dedup-by-node': 'Idempotency records are local to the leader, so a retry through the next leader is applied twice.',
  'dedup-not-in-snapshot': 'A snapshot omits the idempotency records.',
  'ttl-reset-at-leader-change':
    'A new leader resumes from the log time of the last applied entry, so every TTL is extended by the time ' +
    'elapsed since.',
  'expiry-by-local-clock': "Log time is the leader's wall clock.",
  'late-expiry-deletes-renewed': 'An expiry sweep deletes the keys it lists even if they have been rewritten since.',
  'watch-gap-at-leader-change':
    'When entries are read for watchers, those with an earlier term than the last one are skipped.',
  'watch-repeats-after-resume': "A resumed watch starts at the cursor's own entry, which was already delivered.",
  'watch-over-snapshot': 'A watch silently skips the entries that a snapshot replaced.',
  'watch-presumes-outcome':
    'Watch events are derived from the command instead of its recorded outcome, so failed conditional writes and ' +
    'retries produce events.',
  'condition-before-log': 'A condition is checked when the leader receives the command instead of when it is applied.',
} as const satisfies Record<string, string>;

export type SeededBug = keyof typeof bugDescriptions;

export const seededBugs = Object.keys(bugDescriptions) as readonly SeededBug[];

/** Always a string: V8 then compares two pointers, in 2 ns, and takes twice that to compare with undefined. */
let current: SeededBug | 'none' = 'none';

/** Whether this bug was planted. It may stand on a hot path. */
export function planted(bug: SeededBug): boolean {
  return current === bug;
}

/** Turns one bug on and all others off; undefined turns all off. Holds for the whole process (in a worker: that worker). */
export function plant(bug: SeededBug | undefined): void {
  current = bug ?? 'none';
}
