/**
 * The snapshot on which a transaction's function runs again after it has only read, and has failed its validation. All
 * reads of such a run show one instant within the call, so they need no validation, and writers cannot starve them.
 */
import type { Caller, CallLimits } from '../calls/caller.ts';
import { FlotillaError } from '../flotilla-error.ts';
import { HeldSnapshot } from '../keys/held-snapshot.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { getFromSnapshot } from '../keys/snapshot-gets.ts';
import type { Entry } from '../options.ts';

/** A snapshot needs every partition, but the function may not, so the wait for one leaves time for an ordinary run. */
const openTimeoutMsMax = 2500;

export class AttemptSnapshot {
  readonly held: HeldSnapshot;
  readonly #caller: Caller;
  /** The gets that have not been sent yet. */
  #next: { readonly keys: Buffer[]; readonly entries: Promise<(Entry | undefined)[]> } | undefined;

  private constructor(caller: Caller, held: HeldSnapshot) {
    this.#caller = caller;
    this.held = held;
  }

  /** It covers the whole namespace, because the next run may read other keys. Undefined if none can be taken now. */
  static async maybeOpen(caller: Caller, keys: KeySpace, limits: CallLimits): Promise<AttemptSnapshot | undefined> {
    const { prefix } = keys.target({ prefix: '' });
    const timeoutMs = Math.min(Math.ceil(limits.timeoutMs / 2), openTimeoutMsMax);
    try {
      return new AttemptSnapshot(
        caller,
        await HeldSnapshot.open(caller, prefix, { ...limits, timeoutMs, defaultTimeout: false }),
      );
    } catch (error) {
      if (error instanceof FlotillaError) return undefined;
      throw error;
    }
  }

  /** The gets of one turn, such as those of `getMany`, share a request. */
  async get(key: Buffer, limits: CallLimits): Promise<Entry | undefined> {
    if (this.#next === undefined) {
      const keys: Buffer[] = [];
      const entries = Promise.resolve().then(() => {
        this.#next = undefined;
        return getFromSnapshot(this.#caller, this.held, keys, limits);
      });
      this.#next = { keys, entries };
    }
    const { keys, entries } = this.#next;
    const at = keys.push(key) - 1;
    return (await entries)[at];
  }
}
