/** Writes any number of records, in transactions that are as large as their bytes, keys and conflicts allow. */
import { operationsMax } from '../../api/limits.ts';
import type { CallOptions, Tx } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { Deadline } from '../common/deadline.ts';
import { allOf } from './change.ts';
import { maybeCreate, type NewRecord } from './create.ts';
import type { CollectionDefinition } from './definition.ts';
import { explainedTimeout } from './older-owners.ts';
import { ownTransaction } from './scope.ts';

export interface GroupedWrite<Result> {
  readonly id: string;
  /** What it writes, as far as that is known in advance. */
  readonly bytes: number;
  readonly keys: number;
  readonly run: (tx: Tx) => Promise<Result>;
  /** Set for an insert, which usually needs no read. */
  readonly created?: (NewRecord & { readonly result: Result }) | undefined;
}

/** `results` are those of the first writes, which have been committed. */
export type GroupsOutcome<Result> =
  | { readonly type: 'done'; readonly results: Result[] }
  | { readonly type: 'failed'; readonly results: Result[]; readonly ids: string[]; readonly error: unknown };

/** A quarter of a node's default limit. */
const writtenBytesMax = 1024 * 1024;
const readBytesMax = 8 * 1024 * 1024;
/** The size of the stored records is unknown before the first read. */
const firstCount = 32;

/** The number of records to take at once. It grows while that goes well, and shrinks for large records. */
export class GroupPace {
  #count: number;
  readonly #countMax: number;

  constructor(countMax: number, count = firstCount) {
    this.#countMax = countMax;
    this.#count = count;
  }

  get count(): number {
    return this.#count;
  }

  hasRead(records: readonly ({ readonly value: Uint8Array } | undefined)[]): void {
    const largestBytes = Math.max(1, ...records.map((record) => record?.value.length ?? 0));
    const fitting = Math.ceil(readBytesMax / largestBytes);
    this.#count = Math.min(2 * this.#count, this.#countMax, fitting);
  }

  hasFailed(count: number): void {
    this.#count = Math.ceil(count / 2);
  }
}

/**
 * Commits the writes in order. A group that meets a conflict, a limit or a duplicate is halved, so a busy record delays
 * only itself, and a refusal ends the work exactly at the record that caused it.
 */
export async function writeInGroups<Result>(
  definition: CollectionDefinition,
  writes: readonly GroupedWrite<Result>[],
  call: CallOptions,
): Promise<GroupsOutcome<Result>> {
  const pace = new GroupPace(operationsMax);
  const results: Result[] = [];
  while (results.length < writes.length) {
    const group = fittingWrites(writes.slice(results.length, results.length + pace.count));
    try {
      const committed = await maybeCommit(definition, group, pace, call);
      if (committed === undefined) pace.hasFailed(group.length);
      else results.push(...committed);
    } catch (error) {
      const mayPassInParts = group.length > 1 && isRefusal(error);
      if (!mayPassInParts) {
        return { type: 'failed', results, ids: group.map(({ id }) => id), error: explainedTimeout(definition, error) };
      }
      pace.hasFailed(group.length);
    }
  }
  return { type: 'done', results };
}

/** At least the first. */
function fittingWrites<Write extends GroupedWrite<unknown>>(writes: readonly Write[]): readonly Write[] {
  let bytes = 0;
  let keys = 0;
  for (const [at, write] of writes.entries()) {
    bytes += write.bytes;
    keys += write.keys;
    if (at > 0 && (bytes > writtenBytesMax || keys > operationsMax)) return writes.slice(0, at);
  }
  return writes;
}

/** Undefined if a group of several records met a conflict. Nothing has been written then. */
async function maybeCommit<Result>(
  definition: CollectionDefinition,
  group: readonly GroupedWrite<Result>[],
  pace: GroupPace,
  call: CallOptions,
): Promise<Result[] | undefined> {
  const { store, records } = definition;
  const deadline = new Deadline(call);
  const created = group.flatMap((write) => write.created ?? []);
  if (created.length === group.length && (await maybeCreate(definition, created, deadline))) {
    pace.hasRead([]);
    return created.map(({ result }) => result);
  }
  let runs = 0;
  return ownTransaction(
    store,
    async (tx) => {
      runs += 1;
      if (runs > 1 && group.length > 1) return undefined;
      const reading = tx.getMany(group.map(({ id }) => records.keyOf(id)));
      // A write may also wait for reads outside the transaction, which lack the limits of this call.
      const writing = deadline.wait(allOf(group.map(({ run }) => run(tx))));
      const [stored, results] = await Promise.all([reading, writing]);
      pace.hasRead(stored);
      return results;
    },
    call,
  );
}

/** A transaction refuses too many keys with `invalid_argument`. */
function isRefusal(error: unknown): boolean {
  return hasCode(error, 'duplicate') || hasCode(error, 'value_too_large') || hasCode(error, 'invalid_argument');
}
