/** Seeded bugs in the cut of a backup, and in increments. */
import type { Mutant } from './patch.ts';

export const backupMutants = {
  'cut-one-round': {
    description: 'Each leader confirms its part of a cut and resumes writes without waiting for the other leaders.',
    edits: [
      {
        file: 'server/service/backup/cut',
        find: 'this.#ask(node, holdRpc, { cut, partitions, pauseMs }, timeoutMs)',
        replace:
          '$&.then(async (hold) => { const confirm = await this.#ask(node, confirmRpc, { cut, shares: [] }, timeoutMs); ' +
          "return confirm.type === 'refused' ? confirm : hold; })",
      },
      {
        file: 'server/service/backup/held-partition',
        find: 'const { partition } = this.#replica; return',
        replace: '$& this.confirmed ??=',
      },
    ],
  },
  'cut-unconfirmed': {
    description: 'A cut trusts a replica that believes it leads, without asking a quorum.',
    edits: [
      {
        file: 'server/service/backup/held-partition',
        find: "this.#replica.read({ type: 'point', ignoresIntents: true }, deadlineAt,",
        replace:
          "((answer) => answer({ type: 'point', point: { ...this.#state?.point, index: this.#replica.machineState().appliedIndex } }))(",
      },
      {
        file: 'server/service/backup/coordinator',
        find: "router.execute({ type: 'point', partition: id, ignoresIntents: true }, options)",
        replace:
          "((hint) => hint && { type: 'point', origin: { ...hint, partition: id } })(this.#ports.replicas.leader(id)) ?? $&",
      },
    ],
  },
  'increment-omits-shares': {
    description: 'An increment has only the keys that the log names, and not those of committed, unfinished shares.',
    edits: [{ file: 'server/service/backup/held-partition', find: 'amendments: writes', replace: 'amendments: []' }],
  },
  'increment-keeps-leased': {
    description: 'An increment stores a leased key, which would be restored without its lease.',
    edits: [{ file: 'server/service/backup/partition-changes', find: 'found.leased === true ||', replace: '' }],
  },
} satisfies Record<string, Mutant>;
