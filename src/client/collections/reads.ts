/** Reads records by id. */
import type { CallOptions, Entry } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { plainCall } from '../library/arguments.ts';
import { decodeRecord, type Definition } from './definition.ts';
import type { Scope } from './scope.ts';
import type { Records } from './types.ts';

type RecordReads<Value> = Pick<Records<unknown, Value, unknown>, 'get' | 'getMany' | 'getRaw'>;

export function recordReads<Value>(definition: Definition<Value>, scope: Scope): RecordReads<Value> {
  const { records } = definition;

  async function getRaw(id: string, options: CallOptions = {}): Promise<Entry | undefined> {
    return scope.reader(plainCall(options)).get(records.keyOf(id));
  }

  async function valueOf(id: string, entry: Entry | undefined): Promise<Value | undefined> {
    return entry === undefined ? undefined : decodeRecord(definition, { id, text: entry.text() });
  }

  return {
    getRaw,
    get: async (id, options) => valueOf(id, await getRaw(id, options)),
    async getMany(given, options = {}) {
      if (!Array.isArray(given)) throw invalidArgument('Pass an array of ids.');
      const ids = Array.from<string>(given);
      const entries = await scope.reader(plainCall(options)).getMany(ids.map(records.keyOf));
      return Promise.all(ids.map((id, at) => valueOf(id, entries[at])));
    },
  };
}
