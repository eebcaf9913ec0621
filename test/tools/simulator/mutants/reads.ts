/** Seeded bugs in shared reads, pages with metadata, atomic reads without locks, and the routing of stale reads. */
import type { Mutant } from './patch.ts';

export const readMutants = {
  'stale-term-stamp': {
    description: "Local reads use the term stamp of an earlier call's response, which confirms a deposed leader.",
    edits: [
      {
        file: 'cluster/routing/shared-reads',
        find: 'asked.delete(peer);',
        replace: '$& if (response) this.lastStamp = { nodeId: peer, termStamp: response.termStamp };',
      },
      {
        file: 'cluster/routing/shared-reads',
        find: 'startLocal(); return results.done;',
        replace: 'startLocal(this.lastStamp); return results.done;',
      },
    ],
  },
  'forwarded-stamp-unchecked': {
    description: 'A read from a follower confirms its leader, although that follower has entered a later term.',
    // Such a follower forwards to the deposed leader only with an outdated hint.
    storyOnly: true,
    edits: [
      {
        file: 'cluster/replica/read/linearizable-reads',
        find: 'one.nodeId === nodeId && one.termStamp === termStamp',
        replace: 'one.nodeId === nodeId',
      },
    ],
  },
  'lease-marks-read-later': {
    description: 'A page reads its keys again to mark their leases, so it misses a key that was renamed meanwhile.',
    edits: [
      {
        file: 'storage/state/group-state',
        find: 'return { ...page, values };',
        replace: `
          return { ...page, values: page.values.flatMap(({ key, record: found }) => {
            const latest = this.get(key);
            if (latest === undefined) return [];
            const record = range.keysOnly ? { ...latest, value: found.value } : latest;
            return this.attachment(key)?.revision === record.revision ? { key, record, leased: true } : { key, record };
          }) };`,
      },
    ],
  },
  'overlapping-collections': {
    description: 'Each partition of an atomic read collects again by itself, so their values have no common instant.',
    edits: [
      {
        file: 'server/service/transactions/read-only',
        find: 'readAll(backend, reads, options.deadlineAt)',
        replace: `
          Promise.all(reads.map(async (read) => {
            const collect = (previous) => backend.execute({ ...read, previous }, { ...options, route: 'forward' });
            let outcome = await collect(read.previous);
            while (outcome.collected?.isUnchanged === false) outcome = await collect(outcome.collected);
            return outcome;
          }))`,
      },
    ],
  },
  'absent-unchecked': {
    description: 'A key that is absent in two collections counts as unchanged, although it existed in between.',
    edits: [{ file: 'cluster/replica/read/atomic-reads', find: 'absent.size === 0', replace: 'true' }],
  },
  'collect-past-lock': {
    description: 'An atomic read returns the old value of a locked key, although its transaction may have committed.',
    edits: [
      { file: 'cluster/replica/read/atomic-reads', find: 'state.transactions().isLocked(key)', replace: 'false' },
    ],
  },
  'checked-before-prefetch': {
    description: 'A get that waited for a prefetch is served at once, although its leader may be deposed by then.',
    edits: [
      {
        file: 'cluster/replica/prefetch-gate',
        find: '=> reads.add(read, stamp)',
        replace: '=> this.serve(read)',
      },
      {
        file: 'cluster/replica/components',
        find: 'const freshness =',
        replace: 'prefetchGate.serve = (read) => responder.answer(read); $&',
      },
    ],
  },
  'catching-up-serves-first': {
    description:
      'A replica that is catching up serves stale reads from its own state, although a fresh one is reachable.',
    edits: [
      { file: 'cluster/routing/stale-reads', find: 'replicas.isCatchingUp?.(partition.id) === true', replace: 'false' },
      { file: 'cluster/routing/stale-search', find: 'found.catchingUp === true', replace: 'false' },
    ],
  },
} satisfies Record<string, Mutant>;
