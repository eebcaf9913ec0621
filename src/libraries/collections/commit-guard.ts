/**
 * Keeps a slow write from missing an index that is added meanwhile. `index-list.ts` has the argument for a fast one.
 *
 * A transaction may stay open for long, so the list is checked again before its commit, and the transaction runs again
 * if it has missed an index. A commit may also be in flight for long, as during an election. The list is then checked
 * once more, and the missing entries are written before the call returns.
 *
 * That last step is not atomic with the commit. The entries stay missing until a repair if the writer cannot reach the
 * store for it, or never learns the commit's outcome. A unique value that was taken meanwhile can only be reported.
 */
import { errorMessage } from '../../base/errors.ts';
import type { Tx } from '../../client/connect.ts';
import { libraryHooks, type CommitGuard, type TxHooks } from '../../client/library-hooks.ts';
import { draftChange, planChange, type RecordChange } from './change.ts';
import { missedIndexes, withListedIndexes, type CollectionDefinition } from './definition.ts';
import { WriteDraft } from './draft.ts';
import { entryTtlMs, ttlsOf } from './expiry.ts';
import { listAgeMsMax, type IndexList } from './index-list.ts';

interface GuardedChange {
  /** It has the indexes that the change maintains. */
  readonly definition: CollectionDefinition;
  readonly change: RecordChange;
}

const guards = new WeakMap<Tx, Map<IndexList, IndexGuard>>();

/** Like `draftChange`, for every index that the collection has in the store. */
export async function draftGuardedChange(
  declared: CollectionDefinition,
  draft: WriteDraft,
  change: RecordChange,
): Promise<void> {
  const { indexList } = declared;
  if (indexList.requestedAtMs === -Infinity) await indexList.maybeRefresh(declared, listAgeMsMax.start);
  if (change.text !== undefined) await indexList.maybeCreateCatalog(declared);
  const definition = withListedIndexes(declared);
  await draftChange(definition, draft, change);
  draft.onApplied(() => guardOf(draft.tx, definition).changes.push({ definition, change }));
}

/** Refreshes the list, if it is due, during a write's first read. */
export function withFreshIndexes<Result>(definition: CollectionDefinition, read: Promise<Result>): Promise<Result> {
  const refresh = definition.indexList.maybeRefresh(definition, listAgeMsMax.start);
  // After a failure the list is still old, so a later step of the write reads it again, and reports the error.
  return refresh === undefined ? read : Promise.allSettled([refresh, read]).then(() => read);
}

function guardOf(tx: Tx, definition: CollectionDefinition): IndexGuard {
  const known = guards.get(tx) ?? new Map<IndexList, IndexGuard>();
  let guard = known.get(definition.indexList);
  if (guard === undefined) {
    guard = new IndexGuard(definition);
    guards.set(tx, known.set(definition.indexList, guard));
    (Reflect.get(tx, libraryHooks) as TxHooks | undefined)?.guardCommit(guard);
  }
  return guard;
}

/** Guards the changes that one run of a transaction makes in one collection. */
export class IndexGuard implements CommitGuard {
  readonly changes: GuardedChange[] = [];
  readonly #definition: CollectionDefinition;

  constructor(definition: CollectionDefinition) {
    this.#definition = definition;
  }

  mayCommit(): boolean | Promise<boolean> {
    return this.#maybeRefresh(listAgeMsMax.commit)?.then(() => this.#isComplete()) ?? this.#isComplete();
  }

  committed(): Promise<void> | undefined {
    const reading = this.#maybeRefresh(listAgeMsMax.acknowledgement);
    return reading === undefined && this.#isComplete() ? undefined : this.#catchUp(reading);
  }

  #maybeRefresh(ageMsMax: number): Promise<void> | undefined {
    return this.#definition.indexList.maybeRefresh(this.#definition, ageMsMax);
  }

  #isComplete(): boolean {
    return this.changes.every(({ definition }) => missedIndexes(definition).length === 0);
  }

  /** The commit has been applied, so no error may reach the caller. */
  async #catchUp(reading: Promise<void> | undefined): Promise<void> {
    await reading?.catch(() => undefined);
    const { store, name } = this.#definition;
    for (const { definition, change } of this.changes) {
      for (const index of missedIndexes(definition)) {
        try {
          const write = (tx: Tx): Promise<void> =>
            rewriteEntries({ ...withListedIndexes(definition), indexes: [index] }, tx, change);
          await store.outsideTransaction(() => store.transaction(write));
        } catch (error) {
          const problem = `The record ${JSON.stringify(change.id)} of ${name} was written while an index was added`;
          const message = `${problem}, and is missing from it. ${errorMessage(error)} Then call repairIndexes().`;
          process.emitWarning(message, { type: 'FlotillaWarning', code: 'FLOTILLA_INDEX_INCOMPLETE' });
        }
      }
    }
  }
}

/** Deletes the entries of the version that `change` replaced, and writes those of the record as it is now. */
async function rewriteEntries(definition: CollectionDefinition, tx: Tx, { id, stored }: RecordChange): Promise<void> {
  const key = definition.records.keyOf(id);
  const current = await tx.get(key);
  const draft = new WriteDraft(tx);
  const { removed } = await planChange(definition, draft, { id, stored });
  for (const entry of removed) draft.add({ key: entry });
  if (current !== undefined) {
    const { added } = await planChange(definition, draft, { id, stored: undefined, text: current.text() });
    const leftMs = current.expiresAt === undefined ? undefined : await ttlsOf(tx).leftMs(definition, key, current);
    for (const entry of added) draft.add({ key: entry, text: JSON.stringify(id), ttlMs: entryTtlMs(leftMs) });
  }
  await draft.apply();
}
