/** Lets a test step between a library and its store, to order a race or to lose a response. */
import type { CallOptions, Store, Tx } from '../../../src/client/connect.ts';

type Method =
  | 'get'
  | 'getMany'
  | 'set'
  | 'batch'
  | 'deletePrefix'
  | 'page'
  | 'scan'
  | 'snapshot'
  | 'txn'
  | 'transaction'
  | 'watch'
  | 'lease';
export type Interceptors = Partial<Record<Method, (send: () => never, ...words: never[]) => unknown>>;

/** An interceptor gets a function that makes the real call, and then the call's arguments. */
export function intercepted(store: Store, interceptors: Interceptors): Store {
  return new Proxy(store, {
    get(_, name) {
      const member = Reflect.get(store, name) as unknown;
      if (typeof member !== 'function') return member;
      return (...words: never[]) => {
        const send = () => member.apply(store, words) as never;
        const interceptor = interceptors[name as Method];
        return interceptor === undefined ? send() : interceptor(send, ...words);
      };
    },
  });
}

/** The same store, but `change` happens between the function of its first transaction and the commit. */
export function changedBeforeCommit(store: Store, change: () => Promise<unknown>): Store {
  const reached = gate();
  const changed = gate();
  // If the function awaited the change itself, the store would warn of a call within a transaction.
  void reached.opened.then(change).finally(changed.open);
  const transaction = (_: unknown, run: (tx: Tx) => Promise<unknown>, options?: CallOptions) =>
    store.transaction(async (tx) => {
      const result = await run(tx);
      reached.open();
      await changed.opened;
      return result;
    }, options);
  return intercepted(store, { transaction });
}

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const list: Item[] = [];
  for await (const item of items) list.push(item);
  return list;
}

export function gate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open = (): void => undefined;
  return { opened: new Promise((resolve) => (open = resolve)), open };
}
