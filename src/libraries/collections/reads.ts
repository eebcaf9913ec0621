/** Reads records by id. */
import type { CallOptions, Entry } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { plainCall } from '../common/arguments.ts';
import { Deadline } from '../common/deadline.ts';
import { decodeRecord, type CollectionDefinition } from './definition.ts';
import { getManyCall } from './options.ts';
import type { Scope } from './scope.ts';
import type { Records } from './types.ts';

type RecordReads<Value> = Pick<Records<unknown, Value, unknown>, 'get' | 'getMany' | 'getRaw'>;

export function recordReads<Value>(definition: CollectionDefinition<Value>, scope: Scope): RecordReads<Value> {
  const { records } = definition;

  async function getRaw(id: string, options: CallOptions = {}): Promise<Entry | undefined> {
    return scope.reader(plainCall(options)).get(records.keyOf(id));
  }

  async function valueOf(id: string, entry: Entry | undefined): Promise<Value | undefined> {
    return entry === undefined ? undefined : decodeRecord(definition, { id, text: entry.text(), source: entry });
  }

  return {
    getRaw,
    async get(id, options = {}) {
      const deadline = new Deadline(plainCall(options));
      const entry = await scope.reader(deadline.call).get(records.keyOf(id));
      return deadline.wait(valueOf(id, entry));
    },
    async getMany(given, options = {}) {
      if (!Array.isArray(given)) throw invalidArgument('Pass an array of ids.');
      const ids = Array.from<string>(given);
      const deadline = new Deadline(getManyCall(options));
      const entries = await scope.reader(deadline.call, options.atomic ?? true).getMany(ids.map(records.keyOf));
      return deadline.wait(Promise.all(ids.map((id, at) => valueOf(id, entries[at]))));
    },
  };
}
