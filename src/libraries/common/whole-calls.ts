/** A call of a library consists of several calls of its store. A store that drains must let all of them finish. */
import type { Store } from '../../client/connect.ts';
import { hooksOf } from './transactions.ts';

type WrappedMethod = (...words: unknown[]) => unknown;

/** The methods that return an async iterable. */
const listings: ReadonlySet<string> = new Set(['list', 'deadLetters']);

/** Wraps every method of an object. Each must be a listing or return a promise. */
export function asWholeCalls<Calls extends object>(store: Store, calls: Calls): Calls {
  const wrap = (name: string, method: WrappedMethod): WrappedMethod =>
    listings.has(name)
      ? (...words) => asWholeListing(store, method(...words) as AsyncIterable<unknown>)
      : (...words) => asWholeCall(store, () => method(...words) as Promise<unknown>);
  const wrapped = Object.entries(calls).map(([name, method]) => [name, wrap(name, method as WrappedMethod)]);
  return Object.fromEntries(wrapped) as Calls;
}

async function asWholeCall<Result>(store: Store, start: () => Promise<Result>): Promise<Result> {
  const end = hooksOf(store)?.beginCall();
  try {
    return await start();
  } finally {
    end?.();
  }
}

async function* asWholeListing<Item>(store: Store, items: AsyncIterable<Item>): AsyncGenerator<Item, void> {
  const end = hooksOf(store)?.beginCall();
  try {
    yield* items;
  } finally {
    end?.();
  }
}
