/**
 * Generates requests: single operations, batches and single-partition transactions, with conditions, TTLs and
 * idempotency keys. Each request lists the operations that it adds to the history.
 *
 * A multi-key command adds one operation per key, all with the same interval, and each key is checked separately. A
 * linearizable history is linearizable on each key, so this reports no false violations. `TransactionChecker` checks
 * that the keys change together.
 */
import type { Operation as KvOperation } from '../../../../src/core/kv/commands/operation.ts';
import { keyHash } from '../../../../src/core/kv/key-hash.ts';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { Version } from '../../../../src/core/kv/revision.ts';
import type { Operation } from '../../history/types.ts';
import type { DeleteOperation } from '../../../../src/core/kv/commands/delete.ts';
import type { GetOperation } from '../../../../src/core/kv/commands/get.ts';
import type { PutOperation } from '../../../../src/core/kv/commands/put.ts';
import type { TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import { unconditional, type Conditions } from '../../../../src/core/kv/types.ts';
import type { Random } from '../random.ts';

/** An operation of the history, without its response. */
export type Part = Pick<Operation, 'op' | 'key' | 'input' | 'condition' | 'ttl'>;

export interface ClientRequest {
  readonly what: 'single' | 'pair' | 'count';
  /** In the order of their results. */
  readonly parts: readonly Part[];
  /** The operations of a transaction whose comparison fails. */
  readonly otherwise: readonly Part[];
  readonly request: GetOperation | PutOperation | DeleteOperation | TransactionCommand;
  /** With a key, the request may be retried after a lost response. */
  readonly idempotencyKey: string | undefined;
}

export interface ClientBatch {
  readonly what: 'batch';
  readonly parts: readonly Part[];
  readonly operations: readonly KvOperation[];
  readonly idempotencyKey: string | undefined;
}

/** The last version of a key that a response reported. */
export interface Seen {
  readonly version: Version;
  readonly value: string | undefined;
}

const ttlMsMin = 50;
const ttlMsMax = 4000;
const batchOperationsMax = 5;
const repeatedKeyShare = 0.4;
const samePartitionShare = 0.7;
/** Hash tags. Each has two keys that are always written together, and a counter. */
const groups = ['{g1}', '{g2}'] as const;

/** The mix of operations. Shares are between 0 and 1. */
export interface DataShares {
  /** Writes with a condition. */
  readonly conditional: number;
  /** Puts with a time to live. */
  readonly timed: number;
  /** Writes with an idempotency key. */
  readonly named: number;
  /** Requests that are batches. `transacted` are those that are transactions. */
  readonly batched: number;
  readonly transacted: number;
  /** The mean time between scans, or 0 for none. */
  readonly scanEveryMs: number;
}

export class Requests {
  readonly #random: Random;
  readonly #shares: DataShares;
  readonly #keysInPartition = new Map<string, readonly string[]>();
  readonly seen = new Map<string, Seen>();
  #values = 0;
  #idempotencyKeys = 0;

  /** Batches draw their keys from `keys`. */
  constructor(random: Random, { data }: { readonly data: DataShares }, map: PartitionMap, keys: readonly string[]) {
    this.#random = random;
    this.#shares = data;
    const partitionOf = (key: string): number => map.partitionOf(keyHash(Buffer.from(key))).id;
    for (const key of keys) {
      this.#keysInPartition.set(
        key,
        keys.filter((other) => partitionOf(other) === partitionOf(key)),
      );
    }
  }

  /** A single-key operation without a condition, TTL or idempotency key. */
  plain(op: Operation['op'], key: string): ClientRequest {
    return this.#single({ op, key, input: op === 'put' ? this.#value() : null }, undefined);
  }

  draw(op: Operation['op'], key: string): ClientRequest | ClientBatch {
    const { batched, transacted, named } = this.#shares;
    const drawn = this.#random.next();
    if (drawn < batched) return this.#batch(op, key);
    if (drawn < batched + transacted) return this.#transaction();
    const part = this.#part(op, key);
    return this.#single(part, op !== 'get' && this.#random.chance(named) ? this.#idempotencyKey() : undefined);
  }

  #single(part: Part, idempotencyKey: string | undefined): ClientRequest {
    return { what: 'single', parts: [part], otherwise: [], request: this.#operation(part), idempotencyKey };
  }

  #batch(op: Operation['op'], key: string): ClientBatch {
    const random = this.#random;
    const parts = [this.#part(op, key)];
    for (let left = random.whole(0, batchOperationsMax - 1); left > 0; left -= 1) {
      const others = random.chance(samePartitionShare)
        ? (this.#keysInPartition.get(key) ?? [key])
        : [...this.#keysInPartition.keys()];
      const next = random.chance(repeatedKeyShare) ? random.pick(parts).key : random.pick(others);
      parts.push(this.#part(random.pick(['put', 'put', 'get', 'delete']), next));
    }
    const idempotencyKey = random.chance(this.#shares.named) ? this.#idempotencyKey() : undefined;
    return { what: 'batch', parts, operations: parts.map((part) => this.#operation(part)), idempotencyKey };
  }

  #transaction(): ClientRequest {
    const group = this.#random.pick(groups);
    const drawn = this.#random.next();
    if (drawn < 0.3) return this.#count(`${group}count`);
    const keys = [`${group}left`, `${group}right`] as const;
    const gets = keys.map((key): Part => ({ op: 'get', key, input: null }));
    if (drawn < 0.65) return this.#transact('pair', keys[0], undefined, gets, []);
    const input = this.#value();
    const revision = this.#random.chance(0.4) ? this.#seenRevision(keys[0]) : undefined;
    const puts = keys.map((key): Part => ({ op: 'put', key, input }));
    return this.#transact('pair', keys[0], revision, puts, gets);
  }

  /** Increments the counter if it is unchanged since it was last seen, and reads it otherwise. */
  #count(key: string): ClientRequest {
    const count = countOf(this.seen.get(key)?.value) + 1;
    const put: Part = { op: 'put', key, input: `${count} by ${this.#value()}` };
    return this.#transact('count', key, this.#seenRevision(key), [put], [{ op: 'get', key, input: null }]);
  }

  /** Runs `then` if `key` has `revision`, where 0 means absent. Without a revision it is unconditional. */
  #transact(
    what: 'pair' | 'count',
    key: string,
    revision: number | undefined,
    then: readonly Part[],
    otherwise: readonly Part[],
  ): ClientRequest {
    const compared = { key: Buffer.from(key), exists: undefined, revision, version: undefined, value: undefined };
    const request: TransactionCommand = {
      type: 'transaction',
      compare: revision === undefined ? [] : [compared],
      then: then.map((part) => this.#operation(part)),
      otherwise: otherwise.map((part) => this.#operation(part)),
    };
    const idempotencyKey = this.#random.chance(this.#shares.named) ? this.#idempotencyKey() : undefined;
    const condition = revision === undefined ? {} : { condition: { revision: revision === 0 ? null : revision } };
    const parts = then.map((part) => (part.key === key && part.op !== 'get' ? { ...part, ...condition } : part));
    return { what, parts, otherwise, request, idempotencyKey };
  }

  #seenRevision(key: string): number {
    return this.seen.get(key)?.version.revision ?? 0;
  }

  #part(op: Operation['op'], key: string): Part {
    const { conditional, timed } = this.#shares;
    const part: Part = { op, key, input: op === 'put' ? this.#value() : null };
    if (op === 'get') return part;
    const condition = this.#random.chance(conditional) ? { condition: this.#condition(op, key) } : {};
    const isTimed = op === 'put' && this.#random.chance(timed);
    const ttl = isTimed ? { ttl: Math.floor(this.#random.magnitude(ttlMsMin, ttlMsMax)) } : {};
    return { ...part, ...condition, ...ttl };
  }

  #condition(op: Operation['op'], key: string): NonNullable<Part['condition']> {
    const seen = this.seen.get(key);
    if (seen !== undefined && this.#random.chance(0.7)) return { revision: seen.version.revision };
    return { revision: op === 'put' && this.#random.chance(0.7) ? null : 'any' };
  }

  #operation({ op, key: name, input, condition, ttl }: Part): GetOperation | PutOperation | DeleteOperation {
    const key = Buffer.from(name);
    if (op === 'get') return { type: 'get', key };
    const conditions = this.#conditions(name, condition);
    if (op === 'delete') return { type: 'delete', key, conditions };
    const value = Buffer.from(input ?? '');
    return { type: 'put', key, value, contentType: 'text/plain', ttlMs: ttl ?? 0, conditions };
  }

  #conditions(key: string, condition: Part['condition']): Conditions {
    if (condition === undefined) return unconditional;
    const { revision } = condition;
    if (revision === null) return { match: undefined, noneMatch: 'any' };
    if (revision === 'any') return { match: 'any', noneMatch: undefined };
    const generation = this.seen.get(key)?.version.generation ?? 0;
    return { match: [{ revision, generation }], noneMatch: undefined };
  }

  #value(): string {
    this.#values += 1;
    return `v${this.#values}`;
  }

  #idempotencyKey(): string {
    this.#idempotencyKeys += 1;
    return `name-${this.#idempotencyKeys}`;
  }
}

export function countOf(value: string | undefined): number {
  return value === undefined ? 0 : Number.parseInt(value, 10);
}
