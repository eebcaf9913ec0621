/** Seeded bugs in splits. Each breaks one rule of the protocol that docs/internals/splits.md explains. */
import type { Edit, Mutant } from './patch.ts';

function bug(description: string, ...edits: readonly Edit[]): Mutant & { readonly storyOnly: true } {
  return { description, storyOnly: true, edits };
}

/** One that random runs catch too. */
function simulatedBug(description: string, ...edits: readonly Edit[]): Mutant {
  return { description, edits };
}

export const splitMutants = {
  'split-write-unchecked': bug('A parent applies a write to a key that it has given up.', {
    file: 'core/kv/machine',
    find: '!servesCommand(range, command)',
    replace: 'false',
  }),
  'split-read-unchecked': bug('A parent answers a get of a key that it has given up.', {
    file: 'cluster/replica/read/read-responder',
    find: '!ownsKey(range(), key)',
    replace: 'false',
  }),
  'split-scan-uncovered': bug('A parent answers a scan that does not know its child.', {
    file: 'cluster/replica/lineage',
    find: '&& range.children.length === splits',
    replace: '',
  }),
  'split-moved-rows-listed': bug('A parent lists the moved rows that it has not deleted yet.', {
    file: 'cluster/replica/read/range-reads',
    find: 'hashMax: owned.moved && owned.to,',
    replace: '',
  }),
  'split-moved-rows-backed-up': bug('A backup takes the moved rows from the parent too.', {
    file: 'server/service/backup/held-partition',
    find: '&& ownsKey(range, key)',
    replace: '',
  }),
  'split-revisions-restart': bug("A child's revisions start again, below those of its keys.", {
    file: 'cluster/split/splitter',
    find: 'parent.leadership.replica.range().revisionBase + child.index',
    replace: '0',
  }),
  'split-generation-restarts': bug('A child of a restored or recovered parent starts in generation 1.', {
    file: 'cluster/split/child-calls',
    find: 'generation() < incarnation',
    replace: 'false',
  }),
  'split-clock-restarts': bug("A child's log time starts again, which extends the TTLs of its keys.", {
    file: 'cluster/split/child-calls',
    find: 'logTime > 0',
    replace: 'false',
  }),
  'split-forgets-retries': bug('A child gets no idempotency records.', {
    file: 'cluster/split/rows',
    find: "if (row.table !== 'lease' || row.record === undefined) return row;",
    replace: "if (row.table === 'idempotency') return undefined; $&",
  }),
  'split-forgets-horizon': bug('A child does not learn which sessions have expired.', {
    file: 'cluster/split/copy',
    find: 'issuedAt >= 0',
    replace: 'false',
  }),
  'split-home-by-id': bug("A transaction's home is the partition with the lowest id, which a split changes.", {
    file: 'server/service/transactions/shares',
    find: 'startOf(one) - startOf(other)',
    replace: 'one.partition - other.partition',
  }),
  'split-past-intent': bug('A parent gives up a key that a transaction has locked.', {
    file: 'core/kv/commands/split',
    find: '|| locksKeyIn(entry.transactions, child)',
    replace: '',
  }),
  'split-lease-stays-home': bug('A lease that ends does not clean up the children that have inherited it.', {
    file: 'core/kv/commands/lease',
    find: 'child.revision > revision',
    replace: 'false',
  }),
  'split-misses-changes': bug('A copy does not send the rows that change while it runs.', {
    file: 'cluster/split/copy',
    find: 'this.#changed.add(writes)',
    replace: 'writes',
  }),
  'split-misses-attachments': simulatedBug(
    'A copy does not send the attachments that change while it runs, so keys outlive their lease.',
    {
      file: 'cluster/split/rows',
      find: "return { table: 'attachment', key: write.key, record: write.attachment };",
      replace: 'return undefined;',
    },
  ),
  'split-narrows-late': bug('A parent narrows although a write has come between the last load and that entry.', {
    file: 'core/kv/commands/split',
    find: '|| !isNextEntry',
    replace: '',
  }),
  'split-narrows-abandoned': bug('A parent gives a range to a child that it has abandoned.', {
    file: 'core/kv/commands/split',
    find: 'if (hasAbandoned(record, child.partition)) return false;',
    replace: '',
  }),
  'split-abandons-narrowed': simulatedBug('A parent abandons a child that has its range already.', {
    file: 'core/kv/commands/split',
    find: 'if (hasChild(record, abandonment.child)) return false;',
    replace: '',
  }),
  'split-cancel-undecided': simulatedBug("A cancel removes the child, whatever the parent's log has decided.", {
    file: 'cluster/split/split-host',
    find: 'return this.#statusHere(partition, child);',
    replace: "return { phase: 'abandoned', progress: 0, blockedBy: null, cause: 'cancelled' };",
  }),
  'split-keeps-abandoned': simulatedBug('A node keeps its replica of an abandoned child.', {
    file: 'cluster/host/replica-lifecycle',
    find: 'this.#isStopped ? [] : map.abandoned',
    replace: '[]',
  }),
  'split-ignores-disk': bug('A copy continues while a node runs out of disk space.', {
    file: 'cluster/split/splitter',
    find: 'parent.shortNode(id) !== undefined',
    replace: 'false',
  }),
  'split-never-slows': simulatedBug('A copy does not slow the writers that outrun it.', {
    file: 'cluster/split/copy',
    find: 'this.meter.holds(write)',
    replace: 'false',
  }),
  'split-opens-incomplete': bug('A child opens although it lacks a load.', {
    file: 'core/kv/commands/split',
    find: 'if (command.loads !== record.loads) return false;',
    replace: '',
  }),
  'split-prunes-early': bug("A parent deletes the moved rows while one of the child's voters lacks them.", {
    file: 'cluster/split/splitter',
    find: 'await awaitVoters(parent, child.partition, opened.index);',
    replace: '',
  }),
  'split-watch-stays': bug('A watch that passes a split does not follow the child.', {
    file: 'server/service/watch/watcher',
    find: 'lineage?.children ?? []',
    replace: '[]',
  }),
  'split-cursor-by-position': bug("A count's cursor from before a split is read as a position among all partitions.", {
    file: 'server/service/scan/step-cursor',
    find: 'bootstrapPartitions(layout).map(',
    replace: 'layout.partitions.map(',
  }),
  'split-mark-by-position': bug("A mark's position in the parent is compared with the child's log.", {
    file: 'server/service/transactions/ranges',
    find: 'marked?.join() !== idsOf(partitions).partitions?.join()',
    replace: 'false',
  }),
  'split-recovery-omits-child': bug('A forced recovery knows only the partitions of the bootstrap map.', {
    file: 'server/recovery/decide',
    find: 'allGroups(map)',
    replace: 'allGroups(map.initial)',
  }),
  'split-recovery-keeps-range': bug('A recovered parent that missed its split serves the range of its open child.', {
    file: 'server/recovery/recovered-splits',
    find: 'this.#held(child).some(({ split }) => split?.isOpen === true)',
    replace: 'false',
  }),
  'split-recovery-narrows-abandoned': bug('A forced recovery commits a `narrow` that had lost against a cancel.', {
    file: 'core/kv/commands/split',
    find: 'withoutChild(record, abandonment.child)',
    replace: 'record',
  }),
  'split-recovery-hides-loss': bug(
    'A forced recovery opens a child whose rows no survivor has, without being told to.',
    {
      file: 'server/recovery/recovered-splits',
      find: '!opens || survivors.isOpen(partition)',
      replace: "verdict.type !== 'empty'",
    },
  ),
} satisfies Record<string, Mutant>;
