/** Checks the arguments of collections and queues. */
import { parseWait } from '../../api/ttl.ts';
import { isRecord, OptionChecker, type Rule } from '../../client/arguments/option-checker.ts';
import type { CallOptions, Store } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';

export const is = {
  rule,
  type: (type: string) => rule(`a ${type}`, (it) => typeof it === type),
  whole: (least: number) =>
    rule(`an integer of at least ${least}`, (it) => Number.isSafeInteger(it) && Number(it) >= least),
  /** The store or the key layout checks the value. */
  any: () => rule('', () => true),
  call: { timeoutMs: rule('', () => true), signal: rule('', () => true) },
  schema: rule('a Standard Schema, as Zod and Valibot create them', (it) => '~standard' in Object(it)),
};

function rule(expected: string, accepts: Rule['accepts']): Rule {
  return { accepts, problem: `must be ${expected}` };
}

/** Returns a function that checks a call's options, and returns those that go on to the store. */
export function optionsOf(subject: string, rules: Record<string, Rule>): (options: object) => CallOptions {
  const checker = new OptionChecker(`the options of ${subject}`, rules);
  return (options) => {
    const { timeoutMs, signal } = checker.copyOf<CallOptions>(options);
    return { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal !== undefined && { signal }) };
  };
}

export const plainCall = optionsOf('this call', is.call);

/** Undefined unless it is a number of seconds or a duration. */
export function durationMs(duration: unknown): number | undefined {
  const text = typeof duration === 'number' ? `${Math.round(duration * 1000)}ms` : duration;
  // As the delay of a job, "14:00:00" could be meant as a time of day.
  return typeof text === 'string' && !text.includes(':') ? parseWait(text) : undefined;
}

export function isId(id: unknown): id is string {
  return typeof id === 'string' && id !== '' && !/\p{Surrogate}/u.test(id);
}

export function checkedId(id: unknown): string {
  if (isId(id)) return id;
  throw invalidArgument('An id must be a well-formed string that is not empty.');
}

/** A name has no slash, so that the keys of two names never overlap. */
export function checkOwner(what: 'collection' | 'queue', store: Store, name: unknown): void {
  if (!('transaction' in Object(store))) throw invalidArgument(`Pass a store first, as in ${what}(store, name).`);
  if (typeof name === 'string' && /^[\w.:-]{1,64}$/.test(name)) return;
  throw invalidArgument(`A ${what}'s name has 1 to 64 letters, digits or "_.:-". For a prefix, use store.namespace.`);
}

/** A store has the methods of a transaction too, but would apply each write by itself. */
export function checkTx(tx: unknown): void {
  if (isRecord(tx) && 'getMany' in tx && !('transaction' in tx)) return;
  throw invalidArgument('in() takes a transaction, as in store.transaction(async (tx) => { … }).');
}
