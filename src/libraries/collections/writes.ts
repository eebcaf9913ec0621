/**
 * Writes one record.
 *
 * Safety: a deadline interrupts only the steps before a draft is applied, so a call that it ends never writes later.
 */
import type { Entry, Tx } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { checkedId, durationMs } from '../common/arguments.ts';
import type { Encoded } from '../common/codec.ts';
import { Deadline } from '../common/deadline.ts';
import { refusal } from '../common/errors.ts';
import { inOrderUntil } from '../common/in-order.ts';
import { isThenable, maybeJson } from '../common/json.ts';
import { planChange, type RecordChange } from './change.ts';
import { draftGuardedChange, withFreshIndexes } from './commit-guard.ts';
import { maybeCreate } from './create.ts';
import { encodeRecord, withListedIndexes, type CollectionDefinition } from './definition.ts';
import { WriteDraft } from './draft.ts';
import { isPartial } from './layout.ts';
import { deleteCall, setCall, updateCall, writeCall } from './options.ts';
import type { Scope } from './scope.ts';
import { holdRecord, inWriteTurn } from './write-turns.ts';
import type { RecordCondition, RecordOptions, Records, UpdateOptions } from './types.ts';
import { checkFunctionOptions, givenFields, withFields, type Fields } from './update-fields.ts';
import { argumentOf, encodeUpdate, oldRecordOf, type OldRecord } from './updated-record.ts';
import { checkVersion } from './versions.ts';

type RecordWrites<Input, Value> = Pick<
  Records<Input, Value, unknown>,
  'insert' | 'set' | 'update' | 'upsert' | 'delete'
>;

/** Undefined sets no condition. */
type IfMatch = RecordCondition['ifMatch'];

export interface RecordPut<Value> {
  readonly ifMatch?: IfMatch;
  readonly mode: 'insert' | 'set';
  readonly id: string;
  readonly encoding: Promise<Encoded<Value>>;
  readonly ttlMs: number | undefined;
}

/** A put or delete, which may be one of many in a call. */
export interface RecordWrite<Result> {
  readonly key: string;
  /** Fetches what the write needs, before its turn. */
  readonly read: (tx: Tx) => Promise<void>;
  readonly write: (draft: WriteDraft) => Promise<Result>;
}

interface RecordUpdate<Value> {
  readonly id: string;
  /** Returns the new input, or a promise of it. */
  readonly change: (old: Value) => unknown;
  /** The fields that `change` replaces, unless it is the application's function. */
  readonly fields?: Fields | undefined;
  /** Takes the place of `change` if the record does not exist. Without it, nothing is written then. */
  readonly create?: () => unknown;
  /** `change` has no effects, so it may also run early to show which keys the write will need. */
  readonly isPure: boolean;
  readonly ttlMs: number | undefined;
  readonly ifMatch: IfMatch;
  readonly deadline: Deadline;
}

export function recordWrites<Input, Value>(
  definition: CollectionDefinition<Value>,
  scope: Scope,
): RecordWrites<Input, Value> {
  async function put(
    mode: 'insert' | 'set',
    id: string,
    input: Input,
    options: RecordOptions & RecordCondition,
  ): Promise<Value> {
    const deadline = new Deadline((mode === 'set' ? setCall : writeCall)(options));
    const { ifMatch } = options;
    const encoding = encodeRecord(definition, checkedId(id), input);
    // The transaction may refuse its options before it awaits this.
    encoding.catch(() => undefined);
    const ttlMs = durationMs(options.ttl);
    if (mode === 'insert' && !scope.isTransaction) {
      const { value, text } = await deadline.wait(encoding);
      if (await maybeCreate(definition, [{ id, text, ttlMs, result: value }], deadline)) return value;
    }
    return scope.transact(
      (tx) => writeRecord(tx, recordPut(definition, { mode, id, encoding, ttlMs, ifMatch }), deadline),
      deadline.call,
    );
  }

  return {
    insert: (id, input, options = {}) => put('insert', id, input, options),
    set: (id, input, options = {}) => put('set', id, input, options),
    async update(id: string, given: unknown, options: UpdateOptions = {}) {
      const deadline = new Deadline(updateCall(options));
      const fields = typeof given === 'function' ? undefined : givenFields(definition.schema, given, options);
      if (fields === undefined) checkFunctionOptions(options);
      const change =
        fields === undefined ? (given as (old: Value) => unknown) : (old: Value) => withFields(old, fields, options);
      const isPure = fields !== undefined && scope.isTransaction;
      const update = {
        id: checkedId(id),
        change,
        fields,
        isPure,
        ttlMs: durationMs(options.ttl),
        ifMatch: options.ifMatch,
        deadline,
      };
      return scope.transact((tx) => updateRecord(definition, tx, update), deadline.call);
    },
    async upsert(id, change, options = {}) {
      if (typeof change !== 'function') throw invalidArgument('Pass a function, as in upsert(id, (old) => value).');
      const deadline = new Deadline(setCall(options));
      const create = (): unknown => change(undefined);
      const update = {
        id: checkedId(id),
        change,
        create,
        isPure: false,
        ttlMs: durationMs(options.ttl),
        ifMatch: options.ifMatch,
        deadline,
      };
      return (await scope.transact((tx) => updateRecord(definition, tx, update), deadline.call)) as Value;
    },
    async delete(id, options = {}) {
      const deadline = new Deadline(deleteCall(options));
      const write = recordDelete(definition, id, options.ifMatch);
      return scope.transact((tx) => writeRecord(tx, write, deadline), deadline.call);
    },
  };
}

/** Makes the writes in order, or none of them if one is refused. */
export function writeRecords<Result>(
  tx: Tx,
  writes: readonly RecordWrite<Result>[],
  deadline: Deadline,
): Promise<Result[]> {
  const keys = writes.map(({ key }) => key);
  const reading = Promise.allSettled(writes.map(({ read }) => read(tx)));
  return inWriteTurn({ tx, keys, deadline, reading }, async () => {
    const draft = new WriteDraft(tx);
    const results: Result[] = [];
    for (const { write } of writes) results.push(await deadline.wait(write(draft)));
    await draft.apply();
    return results;
  });
}

export async function writeRecord<Result>(tx: Tx, write: RecordWrite<Result>, deadline: Deadline): Promise<Result> {
  const [result] = await writeRecords(tx, [write], deadline);
  return result as Result;
}

export function recordPut<Value>(definition: CollectionDefinition<Value>, put: RecordPut<Value>): RecordWrite<Value> {
  const { mode, id, encoding, ttlMs, ifMatch } = put;
  const key = definition.records.keyOf(id);
  return {
    key,
    async read(tx) {
      const { text } = await encoding;
      const json = maybeJson(text);
      const { indexes } = withListedIndexes(definition);
      const wanted = indexes.flatMap((index) => (index.unique ? index.entriesOf(id, json) : []));
      const claimed = wanted.filter((entry) => !isPartial(entry));
      const [stored] = await withFreshIndexes(definition, tx.getMany([key, ...claimed]));
      await readAhead(definition, tx, { id, stored, text, ttlMs });
    },
    async write(draft) {
      const { value, text } = await encoding;
      const stored = await draft.get(key);
      checkVersion(key, stored, ifMatch);
      if (mode === 'insert' && stored !== undefined) {
        throw refusal('duplicate', `${definition.name} already has a record "${id}".`, { key });
      }
      await draftGuardedChange(definition, draft, { id, stored, text, ttlMs });
      draft.addResult(key, { value, text });
      return value;
    },
  };
}

/** Its result is whether the record existed. */
export function recordDelete(definition: CollectionDefinition, id: string, ifMatch?: IfMatch): RecordWrite<boolean> {
  const key = definition.records.keyOf(id);
  return {
    key,
    read: async (tx) => readAhead(definition, tx, { id, stored: await withFreshIndexes(definition, tx.get(key)) }),
    async write(draft) {
      const stored = await draft.get(key);
      checkVersion(key, stored, ifMatch);
      if (stored === undefined) return false;
      await draftGuardedChange(definition, draft, { id, stored });
      return true;
    },
  };
}

/** Undefined if the record does not exist, and is not to be created. */
async function updateRecord<Value>(
  definition: CollectionDefinition<Value>,
  tx: Tx,
  { id, change, fields, create, isPure, ttlMs, ifMatch, deadline }: RecordUpdate<Value>,
): Promise<Value | undefined> {
  const key = definition.records.keyOf(id);
  const oldOf = (stored: Entry): Promise<OldRecord<Value>> =>
    deadline.wait(oldRecordOf(definition, { id, text: stored.text(), source: stored }));

  async function write(stored: Entry | undefined, old: OldRecord<Value> | undefined, input: unknown): Promise<Value> {
    const encoding =
      old === undefined ? encodeRecord(definition, id, input) : encodeUpdate(definition, old, input, fields);
    const { value, text } = await deadline.wait(encoding);
    const draft = new WriteDraft(tx);
    const newTtlMs = stored === undefined ? ttlMs : (ttlMs ?? 'keep');
    await deadline.wait(draftGuardedChange(definition, draft, { id, stored, text, ttlMs: newTtlMs }));
    draft.addResult(key, { value, text });
    await draft.apply();
    return value;
  }

  const reading = withFreshIndexes(definition, tx.get(key)).then(async (stored) => {
    if (stored === undefined || !isPure || !hasUniqueIndex(withListedIndexes(definition))) return;
    const old = await oldOf(stored);
    const { text } = await encodeUpdate(definition, old, change(old.value), fields);
    await readAhead(definition, tx, { id, stored, text, ttlMs: ttlMs ?? 'keep' });
  });
  const turn = { tx, keys: [key], deadline, reading };
  // The result is wrapped, so that the turn ends without waiting for an asynchronous function.
  const { result } = await inWriteTurn(turn, async (): Promise<{ result?: Value | Promise<Value> }> => {
    const stored = await deadline.wait(tx.get(key));
    checkVersion(key, stored, ifMatch);
    if (stored === undefined && create === undefined) return {};
    const old = stored === undefined ? undefined : await oldOf(stored);
    const input = old === undefined ? create?.() : change(fields === undefined ? argumentOf(old) : old.value);
    if (!isThenable(input)) return { result: await write(stored, old, input) };
    const writing = deadline
      .wait(Promise.resolve(input))
      .then((awaited) => inOrderUntil(tx, deadline, reading, () => write(stored, old, awaited)));
    holdRecord(tx, key, writing);
    return { result: writing };
  });
  return result;
}

/** Fetches the unique entries and their owners before the write's turn, so that concurrent writes share requests. */
async function readAhead(declared: CollectionDefinition, tx: Tx, change: RecordChange): Promise<void> {
  const definition = withListedIndexes(declared);
  if (hasUniqueIndex(definition)) await planChange(definition, tx, change);
}

function hasUniqueIndex({ indexes }: CollectionDefinition): boolean {
  return indexes.some(({ unique }) => unique);
}
