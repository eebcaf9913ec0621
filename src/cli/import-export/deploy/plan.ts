/** Compares a tree with the keys under its prefix. */
import { quoteKey } from '../../../api/quote-key.ts';
import { FlotillaError, type Store } from '../../../client/connect.ts';
import { flexibleSize } from '../../../client/library-hooks.ts';
import { clientLimits } from '../../../client/limits.ts';
import type { ScanEntry } from '../../../client/options.ts';
import type { Leaf, Tree } from '../tree/tree.ts';

export interface PlanOptions {
  readonly into: string;
  readonly prune?: boolean | undefined;
  readonly ifAbsent?: boolean | undefined;
  /** Keeps the stored value of each key that changes. */
  readonly values?: boolean | undefined;
}

export interface Change {
  readonly action: 'create' | 'change' | 'delete';
  readonly key: Buffer;
  /** Undefined for a delete. */
  readonly leaf?: Leaf;
  /** The version that was compared. Null for an absent key. */
  readonly etag: string | null;
  readonly previous?: Buffer | undefined;
  /** The key has a TTL, which the change removes. */
  readonly removesTtl?: boolean;
}

export interface Plan {
  /** In key order. */
  readonly changes: readonly Change[];
  /** The keys that stay: equal ones, different ones with `ifAbsent`, and leased ones that `prune` would delete. */
  readonly kept: Readonly<Record<'unchanged' | 'existing' | 'spared', number>>;
  /** Together they cover the whole prefix. */
  readonly marks: readonly string[];
}

export async function makePlan(store: Store, tree: Tree, options: PlanOptions): Promise<Plan> {
  const { into: prefix } = options;
  const absent = new Map(tree.leaves);
  const changes: Change[] = [];
  const kept = { unchanged: 0, existing: 0, spared: 0 };
  const marks: string[] = [];
  // The commit checks the marks, so the pages need not show one instant.
  const listing = { prefix, metadata: true, marks: true, consistency: 'latest' } as const;
  let cursor: string | undefined;
  do {
    const limit = clientLimits.pageSizeMax;
    const page = await store.page({ ...listing, cursor, limit, ...flexibleSize });
    for (const entry of page.entries) {
      // A key that is not UTF-8 comes as bytes, and no tree has it.
      const name = typeof entry.key === 'string' ? entry.key.slice(prefix.length) : undefined;
      const outcome = compare(entry, name === undefined ? undefined : absent.get(name), options);
      if (name !== undefined) absent.delete(name);
      if (typeof outcome === 'string') kept[outcome] += 1;
      else if (outcome !== undefined) changes.push(outcome);
    }
    marks.push(...(page.marks ?? []));
    cursor = page.cursor;
  } while (cursor !== undefined);
  for (const [name, leaf] of absent)
    changes.push({ action: 'create', key: Buffer.from(prefix + name), leaf, etag: null });
  return { changes: changes.sort((one, other) => Buffer.compare(one.key, other.key)), kept, marks };
}

/** Whether two plans for one tree change the same versions of the same keys. */
export function haveSameChanges(one: Plan, other: Plan): boolean {
  const isSame = ({ key, etag }: Change, at: number): boolean =>
    other.changes[at]?.etag === etag && other.changes[at].key.equals(key);
  return one.changes.length === other.changes.length && one.changes.every(isSame);
}

/** Undefined for a key that the deployment does not concern. */
function compare(
  entry: ScanEntry,
  leaf: Leaf | undefined,
  { prune, ifAbsent, values }: PlanOptions,
): Change | keyof Plan['kept'] | undefined {
  const isLeased = entry.metadata?.leased === true;
  const stored = (): Pick<Change, 'key' | 'etag' | 'previous'> => ({
    key: Buffer.from(entry.key),
    etag: entry.etag,
    previous: values === true ? Buffer.from(entry.value) : undefined,
  });
  if (leaf === undefined) {
    if (prune !== true) return undefined;
    return isLeased ? 'spared' : { action: 'delete', ...stored() };
  }
  // A key that will expire is not what the tree describes, even with the same value.
  const removesTtl = entry.expiresAt !== undefined;
  if (!isLeased && !removesTtl && leaf.value.equals(entry.value)) return 'unchanged';
  if (ifAbsent === true) return 'existing';
  if (isLeased) throw leased(Buffer.from(entry.key));
  return { action: 'change', ...stored(), leaf, removesTtl };
}

/** A put would detach the key from its lease, so a lock or a registration would stay for ever. */
function leased(key: Buffer): FlotillaError {
  const detail =
    `The key ${quoteKey(key)} has a lease, so a running program owns it. Nothing was changed. ` +
    'Remove its name from the input, or delete the key first.';
  return new FlotillaError({ code: 'precondition_failed', detail, outcome: 'not_applied', retryable: false });
}
