/** Writes one record. */
import { isRecord } from '../arguments/option-checker.ts';
import type { CallOptions, Entry, Tx } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { durationMs, plainCall } from '../library/arguments.ts';
import { refusal } from '../library/errors.ts';
import { inOrder } from '../library/in-order.ts';
import { maybeJson } from '../library/json.ts';
import { applyChange } from './change.ts';
import { decodeRecord, encodeRecord, type Definition } from './definition.ts';
import { writeCall } from './options.ts';
import type { Scope } from './scope.ts';
import type { RecordOptions, Records } from './types.ts';

export { inOrder } from '../library/in-order.ts';
export { asJson } from '../library/json.ts';

type RecordWrites<Input, Value> = Pick<Records<Input, Value, unknown>, 'insert' | 'set' | 'update' | 'delete'>;

export function recordWrites<Input, Value>(definition: Definition<Value>, scope: Scope): RecordWrites<Input, Value> {
  const { records, indexes } = definition;

  function uniqueEntriesOf(id: string, text: string): string[] {
    const json = maybeJson(text);
    return indexes.filter(({ unique }) => unique).flatMap((index) => index.entryOf(id, json) ?? []);
  }

  async function put(mode: 'insert' | 'set', id: string, input: Input, options: RecordOptions): Promise<Value> {
    const call = writeCall(options);
    const key = records.keyOf(id);
    const ttlMs = durationMs(options.ttl);
    const encoding = encodeRecord(definition, id, input);
    // The transaction may refuse its options before it awaits this.
    encoding.catch(() => undefined);
    return scope.transact((tx) => {
      const reading = encoding.then(({ text }) => tx.getMany([key, ...uniqueEntriesOf(id, text)]));
      return inOrder(tx, reading, async () => {
        const { value, text } = await encoding;
        const stored = await tx.get(key);
        if (mode === 'insert' && stored !== undefined) {
          throw refusal('duplicate', `${definition.name} already has a record "${id}".`, { key });
        }
        await applyChange(definition, tx, { id, stored, text, ttlMs });
        return value;
      });
    }, call);
  }

  /** Undefined if the record does not exist. */
  function ifStored<Result>(
    id: string,
    call: CallOptions,
    write: (tx: Tx, stored: Entry) => Promise<Result>,
  ): Promise<Result | undefined> {
    const key = records.keyOf(id);
    return scope.transact((tx) => {
      return inOrder(tx, tx.get(key), async () => {
        const stored = await tx.get(key);
        return stored === undefined ? undefined : write(tx, stored);
      });
    }, call);
  }

  return {
    insert: (id, input, options = {}) => put('insert', id, input, options),
    set: (id, input, options = {}) => put('set', id, input, options),
    async update(id, change, options = {}) {
      const fields = isRecord(change) ? { ...change } : undefined;
      if (fields === undefined && typeof change !== 'function') {
        throw invalidArgument('Pass the fields to replace, or a function.');
      }
      return ifStored(id, writeCall(options), async (tx, stored) => {
        const old = await decodeRecord(definition, { id, text: stored.text() });
        const input = typeof change === 'function' ? change(old) : { ...old, ...fields };
        const { value, text } = await encodeRecord(definition, id, input);
        await applyChange(definition, tx, { id, stored, text, ttlMs: durationMs(options.ttl) ?? 'keep' });
        return value;
      });
    },
    async delete(id, options = {}) {
      const deleted = await ifStored(id, plainCall(options), async (tx, stored) => {
        await applyChange(definition, tx, { id, stored });
        return true;
      });
      return deleted ?? false;
    },
  };
}
