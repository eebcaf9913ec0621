/** Seeded bugs in membership changes and the node lifecycle. */
import type { Mutant } from './patch.ts';

export const clusterMutants = {
  'dead-id-founded-again': {
    description:
      'At startup a node recreates a removed and destroyed replica from the partition map, and the replica votes ' +
      'again with no record of its earlier votes.',
    edits: [
      {
        file: 'cluster/host/replica-lifecycle',
        find: 'if (this.#isInitialRemoved(partition)) {',
        replace: 'if (false) {',
      },
    ],
  },
  'emptied-let-in-unpurged': {
    description:
      'A wiped node joins as new while its old replicas are still members, so they vote again with no record ' +
      'of their earlier votes.',
    edits: [
      {
        file: 'cluster/controller/members/joins',
        find: 'const wasHere = stay > 0;',
        replace: 'const wasHere = false;',
      },
      { file: 'cluster/controller/members/joins', find: 'node.record.stay > 0', replace: 'false' },
    ],
  },
  'emptied-not-buried': {
    description: 'A wiped node is not told which of its replica ids were removed, so it recreates its old replicas.',
    edits: [
      {
        file: 'server/node/lifecycle/join-phase',
        find: 'storage.dead(partition).through >= replicaId',
        replace: 'true',
      },
    ],
  },
  'bootstrap-beside-cluster': {
    description: 'Wiped initial members form a new, empty cluster, although later members with the data dial them.',
    edits: [{ file: 'server/node/wiring/subsystems', find: 'return isEmbedded ||', replace: 'return true ||' }],
  },
  'raise-overrides-chosen-factor': {
    description: 'The third node raises the replication factor to 3, although an operator has set it to 1.',
    storyOnly: true,
    edits: [
      { file: 'cluster/map/live-map', find: ' && this.#replication === undefined', replace: '' },
      {
        file: 'cluster/controller/changes',
        find: '[autoFactorRaise,',
        replace: '[{ ...autoFactorRaise, revision: state.replication?.revision ?? 0 },',
      },
    ],
  },
  'duplicate-by-clock-alone': {
    description:
      'The original cluster stops for its empty duplicate, which was bootstrapped with a clock that was behind.',
    storyOnly: true,
    edits: [{ file: 'server/node/lifecycle/duplicate-rule', find: 'return hasOutgrownOwn &&', replace: 'return' }],
  },
  'duplicate-of-lost-quorum': {
    description: 'A cluster stops for an older one whose leader has lost its quorum, and has not noticed yet.',
    storyOnly: true,
    edits: [{ file: 'cluster/controller/controller', find: ' && this.#confirm(deadlineAt);', replace: ';' }],
  },
  'rejoin-only-by-configuration': {
    description: 'A wiped node asks only the members in its configuration, although none of them is left.',
    edits: [
      {
        file: 'server/node/lifecycle/join-phase',
        find: 'collectAnnouncedMembers(server, options.onAnnounced);',
        replace: '',
      },
    ],
  },
  'directory-before-group': {
    description:
      "The directory lists a partition's new members before the membership change completes, so a lost change " +
      'leaves it permanently wrong.',
    edits: [
      {
        file: 'cluster/controller/moves/move',
        find: "waits('leave', 'the change of voters is being committed')",
        replace: "{ type: 'done' }",
      },
    ],
  },
  'source-leaves-first': {
    description: 'A move removes the source replica before adding the target replica.',
    edits: [
      {
        file: 'cluster/controller/moves/move',
        find: 'if (next !== undefined)',
        replace: 'if (next !== undefined && staying.length === voters.size)',
      },
    ],
  },
  'retired-before-empty': {
    description:
      'A drained node is removed from the cluster before it learns that its replicas were removed, so its data is ' +
      'never deleted.',
    edits: [
      { file: 'cluster/controller/members/removals', find: 'reports.get(nodeId)?.length === 0', replace: 'true' },
    ],
  },
  'removed-while-voting': {
    description:
      'A dead, draining node is removed although a stalled move has made it a voter, so its return cannot restore the ' +
      "group's majority.",
    storyOnly: true,
    edits: [
      { file: 'cluster/controller/members/removals', find: '!isEmpty && moving !== undefined', replace: 'false' },
    ],
  },
  'shrink-to-dead': {
    description: 'A group shrinks to voters that are down, and its joint configuration then commits nothing.',
    edits: [
      {
        file: 'cluster/controller/moves/move',
        find: '2 * live > wanted.length && (live === wanted.length || !losesCopy)',
        replace: 'true',
      },
    ],
  },
  'doubt-by-target': {
    description: 'A node trusts the target replication factor, and quarantines the only copy of a partition.',
    edits: [
      { file: 'server/node/quarantine/quarantined-directory', find: '|| onlyCopiesOn(', replace: '&& onlyCopiesOn(' },
    ],
  },
  'address-from-old-start': {
    description:
      'A node accepts the address that an earlier start of a member announces, so a stale copy diverts traffic.',
    storyOnly: true,
    edits: [{ file: 'cluster/addresses/announcements', find: 'return isNewestStart &&', replace: 'return' }],
  },
  'status-ignores-cuts': {
    description: 'The status says that a node may fail, although the voters that would remain cannot reach each other.',
    storyOnly: true,
    edits: [{ file: 'topology/group-survival', find: 'return cut === undefined ||', replace: 'return true ||' }],
  },
  'in-doubt-until-restart': {
    description:
      "A replica's quarantine is kept only in memory, so after a restart it votes and acknowledges despite having " +
      'lost data.',
    edits: [
      {
        file: 'cluster/host/quarantined-replicas',
        find: 'const { quarantineStore, isDead } = this.#options;',
        replace: '$& for (const { partition } of this.#retained()) quarantineStore.forget(partition);',
      },
    ],
  },
} satisfies Record<string, Mutant>;
