/** Adds and cancels jobs, by themselves or within the application's transaction. */
import { randomUUID } from 'node:crypto';
import { isDate } from 'node:util/types';
import type { CallOptions, Store, Tx } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { checkedId, plainCall } from '../common/arguments.ts';
import { encode } from '../common/codec.ts';
import { Deadline } from '../common/deadline.ts';
import type { Schema } from '../common/schema.ts';
import { generatedId } from './jobs/due-hints.ts';
import type { QueueKeys } from './jobs/layout.ts';
import type { QueueTx } from './jobs/port.ts';
import { addJob, cancelJob, writesToAdd, type NewJob } from './jobs/transitions.ts';
import { KeyedAdds, type Addition } from './keyed-adds.ts';
import * as check from './options.ts';
import { changeWithin } from './staged-change.ts';
import { portOf } from './store-port.ts';
import type { Added, AddOptions } from './types.ts';

/** Percent-encoded. A blocked job's later keys are longer than its first, and must not exceed the store's limit. */
const keyedIdCharactersMax = 400;

let idsGenerated = 0;

export class Producer {
  readonly #store: Store;
  readonly #keys: QueueKeys;
  readonly #schema: Schema;
  readonly #keyedAdds: KeyedAdds;

  constructor(store: Store, keys: QueueKeys, schema: Schema) {
    this.#store = store;
    this.#keys = keys;
    this.#schema = schema;
    this.#keyedAdds = new KeyedAdds((additions, deadline) => this.#commit(additions, deadline));
  }

  async add(input: unknown, options: AddOptions): Promise<Added> {
    const deadline = new Deadline(check.add(options));
    const { key, replace = false } = options;
    const preparing = this.#prepare(input, options);
    if (key !== undefined) return this.#keyedAdds.add(key, preparing, deadline);
    const addition = await deadline.wait(preparing);
    if (replace) return (await this.#commit([addition], deadline))[0] as Added;
    const compare = [{ key: addition.shard.key('jobs', addition.id), exists: false }];
    const { succeeded } = await this.#store.txn({ compare, then: writesToAdd(addition) }, deadline.rest());
    return { id: addition.id, added: succeeded };
  }

  async addWithin(tx: Tx, input: unknown, options: AddOptions): Promise<Added> {
    const deadline = new Deadline(check.add(options));
    const preparing = this.#prepare(input, options);
    const reading = preparing.then((addition) => this.#exists(tx, addition));
    return changeWithin(tx, deadline, reading, async (staged) => this.#apply(staged, await preparing, deadline));
  }

  async cancelWithin(tx: Tx, id: string, options: CallOptions): Promise<boolean> {
    const deadline = new Deadline(plainCall(options));
    const port = portOf(this.#store, deadline);
    const reading = tx.get(this.#keys.shardOf(checkedId(id)).key('jobs', id));
    return changeWithin(tx, deadline, reading, (staged) => cancelJob(port, staged, this.#keys, id));
  }

  async #prepare(input: unknown, { id: given, key, delay, replace = false }: AddOptions): Promise<Addition> {
    if (replace && given === undefined) throw invalidArgument('replace needs the id of the job to replace.');
    const dueAtMs = isDate(delay) ? Math.max(0, delay.getTime()) : Date.now() + (check.waitMs(delay) ?? 0);
    const id = given === undefined ? this.#newId(dueAtMs, key) : checkedId(given);
    if (key !== undefined && [key, id].some((text) => encodeURIComponent(text).length > keyedIdCharactersMax)) {
      throw invalidArgument(
        `A key, and the id of its job, may have ${keyedIdCharactersMax} characters when URL-encoded.`,
      );
    }
    const shard = this.#keys.shardOf(id);
    const { text } = await encode(this.#schema, shard.key('jobs', id), input);
    return { shard, id, text, dueAtMs, key, isNamed: given !== undefined, replace };
  }

  /** A job with a key gets an id in the shard of its line, so that its transitions stay within one partition. */
  #newId(dueAtMs: number, key: string | undefined): string {
    idsGenerated += 1;
    const shard = key === undefined ? undefined : this.#keys.shardOf(key);
    for (;;) {
      const id = generatedId(idsGenerated, dueAtMs, randomUUID());
      if (shard === undefined || this.#keys.shardOf(id) === shard) return id;
    }
  }

  #commit(additions: readonly Addition[], deadline: Deadline): Promise<Added[]> {
    return this.#store.transaction(async (tx) => {
      // The transaction remembers what it has read, so the additions share this round trip.
      await Promise.all(additions.map((addition) => this.#exists(tx, addition)));
      const results: Added[] = [];
      for (const addition of additions) results.push(await this.#apply(tx, addition, deadline));
      return results;
    }, deadline.rest());
  }

  async #apply(tx: QueueTx, addition: Addition, deadline: Deadline): Promise<Added> {
    const { id, replace } = addition;
    if (await this.#exists(tx, addition)) {
      if (!replace) return { id, added: false };
      await cancelJob(portOf(this.#store, deadline), tx, this.#keys, id);
    }
    await addJob(tx, this.#keys, addition);
    return { id, added: true };
  }

  async #exists(tx: QueueTx, { shard, id, isNamed }: NewJob): Promise<boolean> {
    return isNamed && (await tx.get(shard.key('jobs', id))) !== undefined;
  }
}
