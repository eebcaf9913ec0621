/** Seeded bugs in the Raft core. */
import type { Mutant } from './patch.ts';

export const raftMutants = {
  'vote-before-durable': {
    description: 'A vote is granted before it is durable, so a replica can vote again after a crash.',
    edits: [
      { file: 'core/raft/election', find: 'sendWhenDurable(member, response,', replace: 'send(member, response,' },
    ],
  },
  'vote-erased-on-step-down': {
    description: 'A replica that steps down within a term forgets its vote and can vote again in that term.',
    edits: [
      {
        file: 'core/raft/member',
        find: "member.role = { name: 'follower', leader,",
        replace: 'castVote(member, noReplica); $&',
      },
    ],
  },
  'old-term-counted': {
    description: 'A leader commits an entry of an earlier term by counting replicas (paper 5.4.2, figure 8).',
    edits: [
      {
        file: 'core/raft/leader',
        find: 'if (index <= commitIndex || index < role.termStartIndex)',
        replace: 'if (index < role.termStartIndex) commitTo(member, index); $&',
      },
    ],
  },
  'matching-suffix-truncated': {
    description:
      'A follower truncates its log after the last entry of every AppendEntries, so a delayed message removes ' +
      'newer entries.',
    edits: [
      {
        file: 'core/raft/follower',
        find: 'adoptEntries(member, role, entries);',
        replace: `
          $&
          // A truncation must be followed by an append in the same batch, so the last entry is written again.
          const last = entries.at(-1);
          if (last !== undefined && last.index > commitIndex && last.index !== log.lastIndex) {
            truncateFrom(member, last.index);
            append(member, last);
          }`,
      },
    ],
  },
  'commit-beyond-verified': {
    description:
      "A follower caps the leader's commit index at the end of its own log instead of the last entry that the " +
      'message verified.',
    edits: [
      {
        file: 'core/raft/follower',
        find: 'expectCommittedPrefix(member, request);',
        replace: '$& commitTo(member, Math.min(request.leaderCommit, member.log.lastIndex));',
      },
    ],
  },
  'notice-beyond-match': {
    description:
      "A commit notice names the leader's commit index without the cap at the follower's matchIndex, so the " +
      "follower can commit an old leader's entry.",
    edits: [
      {
        file: 'core/raft/leader',
        find: 'const { replicaId, sentCommitIndex, held } = progress;',
        replace: `
          $&
          if (!held && member.commitIndex > sentCommitIndex && isWatching(replicaId, sentCommitIndex)) {
            const sentCommit = (index) => progress.sentCommit(index);
            sendHeartbeat(member, { replicaId, matchIndex: Infinity, sentCommit }, 0);
            sent = true;
            continue;
          }`,
      },
    ],
  },
  'duplicate-vote-counted': {
    description: "A duplicate vote response counts as another voter's vote.",
    edits: [
      {
        file: 'core/raft/election',
        find: 'if (!votes.has(from)) votes.set(from, granted);',
        replace: '$& else votes.set(voterPeers.find((id) => !votes.has(id)) ?? from, granted);',
      },
    ],
  },
  'read-before-noop': {
    description: 'A new leader chooses a read index before the no-op of its term is committed.',
    edits: [
      { file: 'core/raft/leader', find: 'if (noopCommitted) role.reads.add(', replace: 'if (true) role.reads.add(' },
      {
        file: 'core/raft/leader',
        find: 'if (member.commitIndex < role.termStartIndex) return undefined;',
        replace: '',
      },
    ],
  },
  'fresh-before-noop': {
    description:
      'A new leader trusts its commit index before the no-op of its term is committed, so replicas that lack the ' +
      "previous leader's last writes are reported as fresh.",
    edits: [
      {
        file: 'core/raft/leader',
        find: 'Math.max(member.commitIndex, role.termStartIndex)',
        replace: 'member.commitIndex',
      },
    ],
  },
  'read-by-clock': {
    description: 'A leader serves reads without contacting a quorum until its own clock makes it step down.',
    edits: [{ file: 'core/raft/leader', find: 'confirmTo(round)', replace: 'confirmTo(role.reads.newest)' }],
  },
  'old-heartbeat-confirms': {
    description:
      'The response to a stale heartbeat carries the new term and the old read round, so a re-elected sender ' +
      'counts it toward a round of the new term.',
    edits: [
      { file: 'core/raft/follower', find: '{ from: heartbeat.from, readRound: 0, logTime: 0 }', replace: 'heartbeat' },
    ],
  },
  'own-append-counted-early': {
    description: 'A leader counts its own entries as durable before fsync returns.',
    edits: [
      {
        file: 'core/raft/leader',
        find: 'id === replicaId ? durability.durableIndex',
        replace: 'id === replicaId ? log.lastIndex',
      },
    ],
  },
  'pre-vote-refreshes-contact': {
    description: 'A pre-vote request counts as contact with the leader, so a dead leader appears alive.',
    edits: [
      { file: 'core/raft/receive', find: 'return !isLeaderAlive(member);', replace: 'member.electionElapsed = 0; $&' },
    ],
  },
  'change-before-noop': {
    description: 'A leader changes the membership before an entry of its own term is committed.',
    edits: [{ file: 'core/raft/reconfiguration', find: 'member.commitIndex < role.termStartIndex', replace: 'false' }],
  },
  'removed-replica-votes': {
    description:
      'A candidate uses the last committed configuration instead of the newest in its log, so removed voters can ' +
      'elect it.',
    edits: [
      {
        file: 'core/raft/election',
        imports: { membershipOf: 'core/raft/membership' },
        find: 'function askForPreVotes(',
        replace: `
          function committedMembership({ configurations, replicaId }) {
            return membershipOf(configurations.newestCommitted.configuration, replicaId);
          }
          $&`,
      },
      {
        file: 'core/raft/election',
        find: 'member.membership.voterPeers) askForPreVote',
        replace: 'committedMembership(member).voterPeers) askForPreVote',
      },
      {
        file: 'core/raft/election',
        find: 'member.membership.voterPeers) {',
        replace: 'committedMembership(member).voterPeers) {',
      },
      {
        file: 'core/raft/election',
        find: '{ voterPeers } = member.membership',
        replace: '{ voterPeers } = committedMembership(member)',
      },
      {
        file: 'core/raft/election',
        find: 'return; const result = voteResult(member.membership',
        replace: 'return; const result = voteResult(committedMembership(member)',
      },
      {
        file: 'core/raft/election',
        find: '{ const result = voteResult(member.membership',
        replace: '{ const result = voteResult(committedMembership(member)',
      },
    ],
  },
  'transfer-to-lagging': {
    description: 'A leader transfers leadership to a replica that lacks part of its log.',
    edits: [{ file: 'core/raft/transfer', find: 'if (!complete) return;', replace: '' }],
  },
  'compacted-prev-truncates': {
    description:
      'A follower treats a compacted prevLogIndex as a conflict and drops the entries above its commit index.',
    edits: [
      {
        file: 'core/raft/follower',
        find: 'adoptEntries(member, role, entries);',
        replace: `
          if (prevLogIndex < log.firstIndex - 1 && commitIndex < log.lastIndex) {
            // A truncation must be followed by an append in the same batch, so the first of several entries stays.
            const several = commitIndex + 1 < log.lastIndex;
            const [kept] = log.entries(commitIndex + 1, commitIndex + 1, Infinity);
            truncateFrom(member, commitIndex + 1);
            if (several) append(member, kept);
          }
          $&`,
      },
    ],
  },
  'quiesced-reads-without-quorum': {
    description: 'The leader of a quiesced group serves reads without contacting a quorum.',
    edits: [
      {
        file: 'core/raft/leader',
        find: 'const noopCommitted =',
        replace: `
          if (member.quiesced) return void rareOutputOf(member).reads.push({ context, index: member.commitIndex });
          $&`,
      },
    ],
  },
} satisfies Record<string, Mutant>;
