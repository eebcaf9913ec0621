/** Runs operations on keys for `Store`, which has checked their arguments. Gives every write its idempotency key. */
import { randomUUID } from 'node:crypto';
import { runBatch } from './batch.ts';
import type { Caller, CallLimits, CallPolicy } from './caller.ts';
import type { KeyOperation } from './key-operation.ts';
import type { BatchResult, Entry, GetOptions, Key } from './options.ts';
import { keyBytes } from './request-parts.ts';
import { readKey, sendSingle, type Success } from './single.ts';

export interface WriteSettings extends CallLimits {
  /** Set only if the application supplied it. */
  readonly idempotencyKey?: string | undefined;
}

type Write = Exclude<KeyOperation, { op: 'get' }>;

/** The result of a write, without its `type`. */
type ResultOf<Operation extends Write> = Omit<Extract<Success, { type: Operation['op'] }>, 'type'>;

export class Operations {
  readonly #caller: Caller;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  get(key: Key, options: GetOptions, limits: CallLimits): Promise<Entry | undefined> {
    return readKey(this.#caller, keyBytes(key), options, limits);
  }

  async write<Operation extends Write>(operation: Operation, settings: WriteSettings): Promise<ResultOf<Operation>> {
    const { type: _type, ...fields } = await this.once(settings, (policy) =>
      sendSingle(this.#caller, operation, policy),
    );
    return fields as unknown as ResultOf<Operation>;
  }

  batch(operations: readonly KeyOperation[], settings: WriteSettings): Promise<BatchResult[]> {
    return this.once(settings, (policy) => runBatch(this.#caller, operations, policy));
  }

  /** Runs any other write, such as a transaction, at most once. `send` passes the policy to `Caller.call`. */
  once<Result>(settings: WriteSettings, send: (policy: CallPolicy) => Promise<Result>): Promise<Result> {
    const { idempotencyKey = randomUUID() } = settings;
    return send({ ...settings, idempotencyKey, keySupplied: settings.idempotencyKey !== undefined });
  }
}
