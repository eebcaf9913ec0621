/** Writes many records. Outside a transaction that takes several commits, so an error says how far the call came. */
import { operationsMax } from '../../api/limits.ts';
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import { isRecord } from '../../client/arguments/option-checker.ts';
import type { CallOptions } from '../../client/connect.ts';
import { FlotillaError, invalidArgument, type FlotillaErrorDetails } from '../../client/flotilla-error.ts';
import { checkedId, durationMs, plainCall } from '../common/arguments.ts';
import type { Encoded } from '../common/codec.ts';
import { Deadline } from '../common/deadline.ts';
import { maybeJson } from '../common/json.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import { latest } from '../common/latest.ts';
import { allOf } from './change.ts';
import { encodeRecord, withListedIndexes, type CollectionDefinition } from './definition.ts';
import { GroupPace, writeInGroups, type GroupedWrite } from './groups.ts';
import type { IndexKeys } from './layout.ts';
import { writeCall } from './options.ts';
import { isPlainData } from './plain-data.ts';
import type { Scope } from './scope.ts';
import { deleteUnchanged, entriesPerSweepMax, sweepEntries } from './sweep.ts';
import type { Item, RecordOptions, Records } from './types.ts';
import { recordDelete, recordPut, writeRecord, writeRecords, type RecordPut, type RecordWrite } from './writes.ts';

type BulkWrites<Input, Value> = Pick<Records<Input, Value, unknown>, 'insertMany' | 'setMany' | 'deleteMany'>;

/** It can join the caller's transaction, or a group that commits by itself. */
type BulkWrite<Result> = RecordWrite<Result> & GroupedWrite<Result>;

/** The event of a watch is an item too. */
const itemProperties: ReadonlySet<string> = new Set(['id', 'value', 'type', 'cursor']);
/** The limits of the call apply to a group as a whole. */
const unlimited = new Deadline({});

export function bulkWrites<Input, Value>(
  definition: CollectionDefinition<Value>,
  scope: Scope,
): BulkWrites<Input, Value> {
  function writeAll<Result>(writes: readonly BulkWrite<Result>[], deadline: Deadline): Promise<Result[]> {
    const { call } = deadline;
    if (!scope.isTransaction) return commitAll(definition, writes, call);
    return scope.transact((tx) => writeRecords(tx, writes, deadline), call);
  }

  async function putMany(
    mode: 'insert' | 'set',
    given: Iterable<Item<Input>>,
    options: RecordOptions,
  ): Promise<Value[]> {
    const deadline = new Deadline(writeCall(options));
    const ttlMs = durationMs(options.ttl);
    const items = listOf(given, 'items, as in [{ id, value }]').map(checkedItem);
    const puts = items.map(({ id, value }) => ({
      mode,
      id,
      encoding: encodeInTurn(definition, id, value),
      ttlMs,
    }));
    // Every value is checked before the first is written.
    const checking = allOf(puts.map((put) => groupedPut(definition, put)));
    // Outside a transaction there may be any number of values, so the timeout is only for each commit.
    const limit = scope.isTransaction ? deadline : new Deadline({ ...deadline.call, timeoutMs: Infinity });
    const writes = await limit.wait(checking).catch((error: unknown) => {
      throw partialFailure(error, { written: [], failed: [], total: items.length });
    });
    return writeAll(writes, deadline);
  }

  return {
    insertMany: (items, options = {}) => putMany('insert', items, options),
    setMany: (items, options = {}) => putMany('set', items, options),
    async deleteMany(ids, options = {}) {
      const deadline = new Deadline(plainCall(options));
      const writes = listOf(ids, 'ids').map((id) => groupedDelete(definition, checkedId(id)));
      const existed = await writeAll(writes, deadline);
      return existed.filter(Boolean).length;
    },
  };
}

/** Each record goes together with its entries, so the indexes are correct throughout, whatever else is written. */
export async function clear(definition: CollectionDefinition, call: CallOptions): Promise<number> {
  const { store, records } = definition;
  const indexes = await currentIndexes(definition, call);
  let deleted = 0;
  let cursor: string | undefined;
  try {
    do {
      const size = { limit: operationsMax, ...flexibleSize };
      const page = await store.page({ ...call, ...size, ...latest, prefix: records.prefix, cursor, keysOnly: true });
      cursor = page.cursor;
      if (indexes.length === 0) {
        // A prefix delete would not always know its count.
        deleted += (await deleteUnchanged(store, page.entries, call)).length;
        continue;
      }
      const ids = page.entries
        .filter(({ keyText }) => records.isKey(keyText))
        .map(({ keyText }) => records.idOf(keyText));
      const outcome = await writeInGroups(
        definition,
        ids.map((id) => groupedDelete(definition, id)),
        call,
      );
      deleted += outcome.results.filter(Boolean).length;
      if (outcome.type === 'failed') throw outcome.error;
    } while (cursor !== undefined);
    // This includes an index that was added meanwhile.
    for (const index of await currentIndexes(definition, call)) await sweepAll(definition, index, call);
    return deleted;
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    const outcome = deleted > 0 ? 'unknown' : error.outcome;
    const detail = `${error.detail} At least ${deleted} records were deleted.`;
    throw new FlotillaError({ ...detailsOf(error), detail, outcome, deleted });
  }
}

async function currentIndexes(definition: CollectionDefinition, call: CallOptions): Promise<readonly IndexKeys[]> {
  await new Deadline(call).wait(Promise.resolve(definition.indexList.maybeRefresh(definition, 0)));
  return withListedIndexes(definition).indexes;
}

/** Deletes the entries that records have left behind, such as those that have just expired. */
async function sweepAll(definition: CollectionDefinition, index: IndexKeys, call: CallOptions): Promise<void> {
  const pace = new GroupPace(entriesPerSweepMax);
  let after: string | undefined;
  do {
    after = (await sweepEntries({ definition, index, call }, pace, after)).last;
  } while (after !== undefined);
}

/** A value that has to wait is copied, because the caller may change it as soon as the call has returned. */
async function encodeInTurn<Value>(
  definition: CollectionDefinition<Value>,
  id: string,
  value: unknown,
): Promise<Encoded<Value>> {
  if (!isEventLoopTurnOver() || !isPlainData(value)) return encodeRecord(definition, id, value);
  const copy = structuredClone(value);
  await waitForEventLoopTurn();
  return encodeRecord(definition, id, copy);
}

async function groupedPut<Value>(
  definition: CollectionDefinition<Value>,
  put: RecordPut<Value>,
): Promise<BulkWrite<Value>> {
  const { id } = put;
  const { value, text } = await put.encoding;
  const json = maybeJson(text);
  const entries = definition.indexes.flatMap((index) => index.entriesOf(id, json));
  const bytes = Buffer.byteLength(text) + Buffer.byteLength(entries.join(id));
  const write = recordPut(definition, put);
  const created = put.mode === 'insert' ? { id, text, ttlMs: put.ttlMs, result: value } : undefined;
  return { ...write, id, bytes, created, keys: 1 + entries.length, run: (tx) => writeRecord(tx, write, unlimited) };
}

function groupedDelete(definition: CollectionDefinition, id: string): BulkWrite<boolean> {
  const write = recordDelete(definition, id);
  const keys = 1 + definition.indexes.length;
  return { ...write, id, bytes: id.length, keys, run: (tx) => writeRecord(tx, write, unlimited) };
}

async function commitAll<Result>(
  definition: CollectionDefinition,
  writes: readonly GroupedWrite<Result>[],
  call: CallOptions,
): Promise<Result[]> {
  const outcome = await writeInGroups(definition, writes, call);
  if (outcome.type === 'done') return outcome.results;
  const written = writes.slice(0, outcome.results.length).map(({ id }) => id);
  throw partialFailure(outcome.error, { written, failed: outcome.ids, total: writes.length });
}

/** `failed` are the ids of the transaction that the error ended. */
function partialFailure(error: unknown, progress: { written: string[]; failed: string[]; total: number }): unknown {
  if (!(error instanceof FlotillaError)) return error;
  const { written, failed, total } = progress;
  const undecided = error.outcome === 'unknown' ? failed : [];
  const isUntouched = written.length === 0 && undecided.length === 0;
  const place = failed.length === 0 ? '' : ` The call stopped at ${JSON.stringify(failed[0])}.`;
  const maybe = undecided.length === 0 ? '' : `, and the next ${undecided.length} may have been`;
  const detail = `${error.detail}${place} Of its ${total} records, ${written.length} were written${maybe}.`;
  const effect = isUntouched ? {} : ({ outcome: 'unknown', retryable: false } as const);
  return new FlotillaError({ ...detailsOf(error), ...effect, detail, written, undecided });
}

function detailsOf(cause: FlotillaError): FlotillaErrorDetails {
  const { code, detail, outcome, retryable, status, requestId, retryAfterMs, key, index, issues } = cause;
  return { code, detail, outcome, retryable, status, requestId, retryAfterMs, key, index, issues, cause };
}

/** A string is iterable too, but is one id given in place of a list. */
function listOf<Element>(given: Iterable<Element>, elements: string): Element[] {
  if (typeof given === 'object' && Symbol.iterator in Object(given)) return Array.from(given);
  throw invalidArgument(`Pass an array of ${elements}.`);
}

function checkedItem<Input>(item: Item<Input>): Item<Input> {
  if (!isRecord(item) || !('value' in item)) {
    throw invalidArgument('Each item needs an id and a value, as in [{ id, value }].');
  }
  const unknown = Object.keys(item).find((name) => !itemProperties.has(name));
  if (unknown === undefined) return { id: checkedId(item.id), value: item.value };
  throw invalidArgument(
    `Unknown property ${JSON.stringify(unknown)} in an item. Pass only { id, value }, and options after the items.`,
  );
}
