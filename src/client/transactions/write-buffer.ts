/** The writes of one run of a transaction's function: one operation per key, with the effect of all writes to it. */
import { operationsMax } from '../../api/limits.ts';
import { bytesOf } from '../calls/request-parts.ts';
import { FlotillaError, invalidArgument } from '../flotilla-error.ts';
import type { KeyOperation } from '../keys/key-operation.ts';
import { contentOf } from '../keys/values.ts';
import type { Entry } from '../options.ts';
import { nameOf } from './key-names.ts';

export type Write = Extract<KeyOperation, { op: 'put' | 'delete' | 'increment' }>;
type Put = Extract<Write, { op: 'put' }>;
type Increment = Extract<Write, { op: 'increment' }>;

/** As in `core/kv/commands/increment.ts`. */
const integerPattern = /^[ \t\r\n]*[+-]?[0-9]+[ \t\r\n]*$/;
const integerBytesMax = 64;
const counterContentType = 'text/plain; charset=utf-8';

export class WriteBuffer {
  /** By the key's name. */
  readonly #writes = new Map<string, Write>();

  get writes(): ReadonlyMap<string, Write> {
    return this.#writes;
  }

  add(write: Write): void {
    const name = nameOf(write.key);
    const earlier = this.#writes.get(name);
    if (earlier === undefined && this.#writes.size >= operationsMax) throw tooManyKeys();
    this.#writes.set(name, earlier === undefined ? write : combined(earlier, write));
  }
}

export function tooManyKeys(): FlotillaError {
  return invalidArgument(`A transaction may read ${operationsMax} keys and write ${operationsMax}. Split the work.`);
}

/** The entry that a write will leave. `stored` matters only to an increment. */
export function uncommitted(write: Put | Increment, stored?: Partial<Pick<Entry, 'value' | 'contentType'>>): Entry {
  const [value, contentType] =
    write.op === 'put'
      ? [Buffer.from(bytesOf(write.value, 'value')), write.contentType ?? 'application/octet-stream']
      : [incremented(stored?.value, write), stored?.contentType ?? counterContentType];
  return { ...contentOf(value), revision: 0, etag: '', contentType, expiresAt: undefined, stalenessMs: undefined };
}

function combined(earlier: Write, later: Write): Write {
  if (later.op === 'delete') return later;
  if (later.op === 'put') return earlier.op === 'increment' ? later : keeping(earlier, later);
  if (earlier.op === 'increment') return { ...earlier, by: within64Bits(amountOf(earlier) + amountOf(later)) };
  if (earlier.op === 'delete') {
    const value = incremented(undefined, later);
    return { op: 'put', key: later.key, value, ttl: later.ttl, contentType: counterContentType };
  }
  // An increment keeps the TTL, and detaches the key from its lease.
  const value = incremented(bytesOf(earlier.value, 'value'), later);
  return { ...earlier, value, lease: undefined, keepLease: undefined };
}

/** A put that follows another write keeps the TTL or lease that this write left, and not the stored one. */
function keeping(earlier: Exclude<Write, Increment>, later: Put): Put {
  const { ttl, keepTtl, lease, keepLease }: Partial<Put> = earlier.op === 'put' ? earlier : {};
  return {
    ...later,
    ...(later.keepTtl === true ? { ttl, keepTtl } : {}),
    ...(later.keepLease === true ? { lease, keepLease } : {}),
  };
}

function incremented(value: Uint8Array | undefined, increment: Increment): Buffer {
  const text = value === undefined ? '0' : bytesOf(value, 'value').toString('latin1');
  if (text.length > integerBytesMax || !integerPattern.test(text)) {
    throw refused('not_an_integer', 'The transaction increments a value that is not a decimal integer.');
  }
  return Buffer.from(String(within64Bits(within64Bits(BigInt(text)) + amountOf(increment))));
}

function amountOf({ by = 1 }: Increment): bigint {
  return BigInt(by);
}

function within64Bits(count: bigint): bigint {
  if (BigInt.asIntN(64, count) === count) return count;
  throw refused('integer_overflow', 'A counter must stay within -(2^63) to 2^63 - 1.');
}

function refused(code: 'not_an_integer' | 'integer_overflow', detail: string): FlotillaError {
  return new FlotillaError({ code, detail, outcome: 'not_applied', retryable: false });
}
