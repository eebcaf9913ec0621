/** State that all declarations of one collection share, because an application may declare it again for each request. */
import type { Store } from '../../client/connect.ts';
import { hooksOf } from '../common/transactions.ts';

/** Each tenant may have a namespace. A declaration keeps its state, so dropping one here only stops the sharing. */
const collectionsMax = 1000;

export function perCollection<State>(create: () => State): (store: Store, name: string) => State {
  const byConnection = new WeakMap<object, Map<string, State>>();
  return (store, name) => {
    const { connection = store, namespace = '' } = hooksOf(store) ?? {};
    const states = byConnection.get(connection) ?? new Map<string, State>();
    const key = `${name}/${namespace}`;
    const state = states.get(key) ?? create();
    byConnection.set(connection, states.set(key, state));
    if (states.size > collectionsMax) states.delete(states.keys().next().value as string);
    return state;
  };
}
