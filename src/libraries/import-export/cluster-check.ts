/** Finds the records that the cluster would refuse: those outside the token's grants, and those over its limits. */
import { FlotillaError, type Key, type Principal, type Store } from '../../client/connect.ts';
import type { ImportRecord } from './dump-parser.ts';
import { InputError, quoted, type InputPosition } from './input-error.ts';

/** A record without its value. */
interface RecordOutline {
  readonly place: InputPosition | undefined;
  readonly key: Buffer;
  readonly valueBytes: number;
  readonly contentType: string;
}

/** A file of a directory has no place. */
type CheckedRecord = Pick<ImportRecord, 'key' | 'value' | 'contentType'> & {
  readonly place?: InputPosition | undefined;
};

const measures: readonly ((shape: RecordOutline) => number)[] = [
  ({ key }) => key.length,
  ({ valueBytes }) => valueBytes,
  ({ contentType }) => Buffer.byteLength(contentType),
];

/** For each limit, at most this many offending records are named. */
const largestMax = 10;

/** A value beyond this size is probably over the limit, so it is tried at once and not after the whole input. */
const suspectValueBytes = 4 * 1024 * 1024;

/** The statuses of a key, body, URL or header that is too large. */
const tooLarge = [400, 413, 414, 431];

export class ClusterCheck {
  readonly #store: Store;
  readonly #grants: readonly (readonly [access: string, prefixes: readonly Buffer[]])[];
  /** For each measure, the largest records in descending order. */
  readonly #rankings = measures.map((measure) => ({ measure, largest: [] as RecordOutline[] }));
  readonly #verdicts = new Map<RecordOutline, InputError | undefined>();
  #triedValueBytes = suspectValueBytes;

  private constructor(store: Store, principal: Principal, reads: boolean) {
    const bytes = (prefixes: readonly Key[]): Buffer[] => prefixes.map((prefix) => Buffer.from(prefix));
    const needed = reads ? (['write', 'read'] as const) : (['write'] as const);
    this.#store = store;
    this.#grants = principal.required ? needed.map((access) => [access, bytes(principal[access])]) : [];
  }

  /** `reads`: the import also needs to read each key. */
  static async create(store: Store, reads: boolean): Promise<ClusterCheck> {
    return new ClusterCheck(store, await store.auth.whoami(), reads);
  }

  /** Returns an error if the token does not cover the record. */
  add({ place, key, value, contentType = '' }: CheckedRecord): InputError | undefined {
    const access = this.#lackedAccess(key);
    if (access !== undefined) return new InputError(`The token may not ${access} the key ${quoted(key)}.`, place);
    const shape = { place, key, valueBytes: value.length, contentType };
    for (const { measure, largest } of this.#rankings) {
      const size = measure(shape);
      const rank = largest.findLastIndex((other) => measure(other) >= size) + 1;
      if (rank === largestMax) continue;
      largest.splice(rank, 0, shape);
      largest.length = Math.min(largest.length, largestMax);
    }
    return undefined;
  }

  /** Returns an error unless the token covers every key with the prefix. */
  uncovered(prefix: string): InputError | undefined {
    const access = this.#lackedAccess(Buffer.from(prefix));
    if (access === undefined) return undefined;
    return new InputError(`The token may not ${access} all keys with the prefix ${quoted(prefix)}.`);
  }

  #lackedAccess(key: Buffer): string | undefined {
    const covers = (prefix: Buffer): boolean => prefix.equals(key.subarray(0, prefix.length));
    return this.#grants.find(([, prefixes]) => !prefixes.some(covers))?.[0];
  }

  /** Whether `oversized` should be called now that this record has been added. */
  isSuspect({ value }: ImportRecord): boolean {
    if (value.length <= this.#triedValueBytes) return false;
    this.#triedValueBytes = value.length;
    return true;
  }

  /** Limits are settings that no route reports, so this tries the largest records until one is accepted. */
  async oversized(): Promise<InputError[]> {
    const verdicts = this.#verdicts;
    for (const { largest } of this.#rankings) {
      for (const shape of largest) {
        if (!verdicts.has(shape)) verdicts.set(shape, await this.#probe(shape));
        if (verdicts.get(shape) === undefined) break;
      }
    }
    return [...verdicts.values()].filter((verdict) => verdict !== undefined);
  }

  /** Safety: the put requires the key both to exist and to be absent, so it never changes anything. */
  async #probe({ place, key, valueBytes, contentType }: RecordOutline): Promise<InputError | undefined> {
    try {
      await this.#store.set(key, Buffer.alloc(valueBytes), { contentType, ifMatch: '*', ifNoneMatch: '*' });
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      if (tooLarge.includes(error.status ?? 0)) {
        const record = `${quoted(key)} (key: ${key.length} bytes, value: ${valueBytes} bytes)`;
        return new InputError(`${record} is over the cluster's limits. ${error.detail}`, place);
      }
      // A token that cannot read may not use conditions. Sizes are checked before that.
      if (error.code !== 'precondition_failed' && error.code !== 'forbidden') throw error;
    }
    return undefined;
  }
}
