/**
 * The writes of one run of a transaction's function. They have the effect of the same writes in sequence.
 *
 * The writes to a key combine into one operation, with one exception. The effect of an increment depends on the stored
 * entry, which the transaction has not read. An increment that a put or delete replaces therefore still runs before it.
 * So does one with a TTL that follows a put with `keepTtl`, because only the node knows whether the key has a TTL.
 */
import { operationsMax } from '../../api/limits.ts';
import { parseTtl } from '../../api/ttl.ts';
import { bytesOf, ttlText } from '../calls/request-parts.ts';
import { FlotillaError, invalidArgument } from '../flotilla-error.ts';
import type { KeyOperation, KeyPut } from '../keys/key-operation.ts';
import type { ScanMetadata } from '../options.ts';
import { nameOf } from './key-names.ts';

export type BufferedTxWrite = Extract<KeyOperation, { op: 'put' | 'delete' | 'increment' }>;
type BufferedIncrement = Extract<BufferedTxWrite, { op: 'increment' }>;

/** An existing key, as a get or scan shows it. */
export interface KeyState extends ScanMetadata {
  readonly value: Uint8Array;
  readonly expiresAt: Date | undefined;
}

/** As in `core/kv/commands/increment.ts`. */
const integerPattern = /^[ \t\r\n]*[+-]?[0-9]+[ \t\r\n]*$/;
const integerBytesMax = 64;
const counterContentType = 'text/plain; charset=utf-8';
/** As in `server/http/parse/content-type.ts`. */
const defaultContentTypes = /^(?:application\/(?:octet-stream|x-www-form-urlencoded))?$/i;

export class WriteBuffer {
  /** By the key's name. */
  readonly #writes = new Map<string, BufferedTxWrite>();
  /** The writes that run before the last one on their key. */
  readonly #replaced = new Map<string, readonly BufferedTxWrite[]>();
  /** Within `allOrNothing`, the functions that take back its changes. */
  #undoSteps: (() => void)[] | undefined;

  /** The last operation on each key, by name. */
  get writes(): ReadonlyMap<string, BufferedTxWrite> {
    return this.#writes;
  }

  add(write: BufferedTxWrite): void {
    const name = nameOf(write.key);
    const earlier = this.#writes.get(name);
    if (earlier === undefined && this.#writes.size >= operationsMax) throw tooManyKeys();
    this.#undoSteps?.push(restorerOf(this.#writes, name), restorerOf(this.#replaced, name));
    this.#writes.set(name, earlier === undefined ? write : combined(earlier, write));
    if (earlier?.op === 'increment' && write.op !== 'increment') this.#replaced.set(name, [earlier]);
    if (earlier?.op === 'put' && earlier.keepTtl === true && mayAddTtl(write)) {
      const replaced = this.#replaced.get(name) ?? [];
      if (!replaced.some(mayAddTtl)) this.#replaced.set(name, [...replaced, earlier, write]);
    }
  }

  /** Takes back the writes of a synchronous function if it throws. Calls must not be nested. */
  allOrNothing(write: () => void): void {
    this.#undoSteps = [];
    try {
      write();
    } catch (error) {
      for (const undo of this.#undoSteps.reverse()) undo();
      throw error;
    } finally {
      this.#undoSteps = undefined;
    }
  }

  /** Whether a get must read the stored entry to show the key. */
  needsStored(name: string): boolean {
    const write = this.#writes.get(name);
    return write === undefined || write.op === 'increment' || (write.op === 'put' && write.keepTtl === true);
  }

  /**
   * Returns a function from the key's stored state to the state that the writes so far leave. Undefined is an absent
   * key. Later writes do not affect the function, so a get that awaits its read does not see them.
   */
  effectOn(name: string): (stored: Partial<KeyState> | undefined) => KeyState | undefined {
    const replaced = this.#replaced.get(name) ?? [];
    const write = this.#writes.get(name);
    return (stored) => {
      let state = stored;
      for (const earlier of replaced) state = applied(earlier, state);
      return write && applied(write, state);
    };
  }

  /** The operations of the commit. Replaced writes that could only fail are omitted if they do not fit. */
  operations(): BufferedTxWrite[] {
    const last = [...this.#writes.values()];
    if (this.#replaced.size === 0) return last;
    const all = [...this.#replaced.values()].flat();
    if (all.length + last.length <= operationsMax) return [...all, ...last];
    const needed = [...this.#replaced].flatMap(([name, writes]) =>
      writes.some(mayAddTtl) && this.needsStored(name) ? writes : [],
    );
    if (needed.length + last.length > operationsMax) throw tooManyKeys();
    return [...needed, ...last];
  }
}

export function tooManyKeys(): FlotillaError {
  return invalidArgument(
    `A transaction may read ${operationsMax} keys and write ${operationsMax}. Split the work, or read a range with tx.scan.`,
  );
}

function restorerOf<Value>(map: Map<string, Value>, name: string): () => void {
  const value = map.get(name);
  return () => (value === undefined ? map.delete(name) : map.set(name, value));
}

/** Follows the state machine's commands. A new TTL starts at the commit, so its expiry time is an estimate. */
function applied(write: BufferedTxWrite, before: Partial<KeyState> | undefined): KeyState | undefined {
  if (write.op === 'delete') return undefined;
  const keepsTtl =
    before !== undefined && (write.op === 'increment' ? before.expiresAt !== undefined : write.keepTtl === true);
  const ttlMs = keepsTtl ? before.ttlMs : write.ttl === undefined ? undefined : parseTtl(ttlText(write.ttl));
  const expiresAt = keepsTtl ? before.expiresAt : ttlMs === undefined ? undefined : new Date(Date.now() + ttlMs);
  const leased = keepsLease(write) ? before?.leased === true : write.op === 'put' && write.lease !== undefined;
  if (write.op === 'increment') {
    const contentType = before?.contentType ?? counterContentType;
    return { value: incremented(before?.value, write), contentType, ttlMs, expiresAt, leased };
  }
  const { contentType = '' } = write;
  return {
    value: bytesOf(write.value, 'value'),
    contentType: defaultContentTypes.test(contentType) ? 'application/octet-stream' : contentType,
    ttlMs,
    expiresAt,
    leased,
  };
}

function mayAddTtl(write: BufferedTxWrite): boolean {
  return write.op === 'increment' && write.ttl !== undefined;
}

function keepsLease(write: KeyPut | BufferedIncrement): boolean {
  return write.keepLease ?? write.op === 'increment';
}

function combined(earlier: BufferedTxWrite, later: BufferedTxWrite): BufferedTxWrite {
  if (later.op === 'delete') return later;
  if (later.op === 'put') return keeping(earlier, later);
  if (earlier.op === 'increment') {
    const by = within64Bits(amountOf(earlier) + amountOf(later));
    return {
      ...earlier,
      by,
      ttl: earlier.ttl ?? later.ttl,
      keepLease: keepsLease(later) && (earlier.keepLease ?? later.keepLease),
    };
  }
  if (earlier.op === 'delete') {
    const value = incremented(undefined, later);
    return { op: 'put', key: later.key, value, ttl: later.ttl, contentType: counterContentType };
  }
  const value = incremented(bytesOf(earlier.value, 'value'), later);
  const put = earlier.keepTtl === true ? { ...earlier, value } : { ...earlier, value, ttl: earlier.ttl ?? later.ttl };
  return keepsLease(later) ? put : { ...put, lease: undefined, keepLease: false };
}

/** A put that follows another write keeps the TTL or lease that this write left, and not the stored one. */
function keeping(earlier: BufferedTxWrite, later: KeyPut): KeyPut {
  const left: Partial<KeyPut> =
    earlier.op === 'put' ? earlier : earlier.op === 'delete' ? {} : { keepTtl: true, keepLease: keepsLease(earlier) };
  return {
    ...later,
    ...(later.keepTtl === true ? { ttl: left.ttl, keepTtl: left.keepTtl } : {}),
    ...(later.keepLease === true ? { lease: left.lease, keepLease: left.keepLease } : {}),
  };
}

function incremented(value: Uint8Array | undefined, increment: BufferedIncrement): Buffer {
  const text = value === undefined ? '0' : bytesOf(value, 'value').toString('latin1');
  if (text.length > integerBytesMax || !integerPattern.test(text)) {
    throw refused('not_an_integer', 'The transaction increments a value that is not a decimal integer.');
  }
  return Buffer.from(String(within64Bits(within64Bits(BigInt(text)) + amountOf(increment))));
}

function amountOf({ by = 1 }: BufferedIncrement): bigint {
  return BigInt(by);
}

function within64Bits(count: bigint): bigint {
  if (BigInt.asIntN(64, count) === count) return count;
  throw refused('integer_overflow', 'A counter must stay within -(2^63) to 2^63 - 1.');
}

function refused(code: 'not_an_integer' | 'integer_overflow', detail: string): FlotillaError {
  return new FlotillaError({ code, detail, outcome: 'not_applied', retryable: false });
}
