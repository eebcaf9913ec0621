/** Keeps a write of a collection or queue from silently missing the transaction that it was meant for. */
import type { Store, Tx } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { libraryHooks, type StoreHooks, type TxHooks } from '../../client/library-hooks.ts';
import { checkTx } from './arguments.ts';

/** Wraps every method of an object of writes. The methods must be async functions. */
export type WriteGuard = <Writes extends object>(writes: Writes) => Writes;

export type TxReader = Pick<Tx, 'get' | 'getMany' | 'scan'>;

type AsyncCall = (...words: unknown[]) => Promise<unknown>;

export function hooksOf(store: Store): StoreHooks | undefined {
  return Reflect.get(store, libraryHooks) as StoreHooks | undefined;
}

/** For writes that commit by themselves. They are refused inside a transaction's function, and `close` waits for them. */
export function outsideTransaction(store: Store, name: string): WriteGuard {
  const hooks = hooksOf(store);
  return guardWith((method, write) => {
    const call = `${name}.${method}`;
    const instead = `${name}.in(tx)`;
    return async (...words) => {
      hooks?.checkOutside(call, instead);
      const end = hooks?.beginCall('write');
      try {
        return await write(...words);
      } finally {
        end?.();
      }
    };
  });
}

/**
 * For writes within `tx`, whose commit then waits for them. Throws `invalid_argument` unless `tx` writes where the
 * collection or queue `name` of `store` reads.
 */
export function insideTransaction(store: Store, name: string, tx: Tx): WriteGuard {
  const include = join(store, name, tx);
  return guardWith(
    (_, write) =>
      (...words) =>
        include(write(...words)),
  );
}

/**
 * For reads within `tx`. Each method of `callsOn` gets a reader of its own, so that the commit can ignore a call that
 * nothing has awaited. `list` needs none, because it reads only while it is iterated.
 */
export function readsInside<Calls extends object>(tx: Tx, callsOn: (reader: TxReader) => Calls): Calls {
  const hooks = Reflect.get(tx, libraryHooks) as TxHooks | undefined;
  if (hooks === undefined) return callsOn(tx);
  return guardWith((method, direct) =>
    method === 'list'
      ? direct
      : (...words) => hooks.read((reader) => (Reflect.get(callsOn(reader as TxReader), method) as AsyncCall)(...words)),
  )(callsOn(tx));
}

/** For a read that may give up on its request. The commit then waits for the request, instead of refusing to go ahead. */
export function abandonable<Result>(tx: TxReader, read: Promise<Result>): Promise<Result> {
  return (Reflect.get(tx, libraryHooks) as TxHooks | undefined)?.include(read) ?? read;
}

/** `write` must be synchronous. If it throws, as at the transaction's limit of writes, none of its writes remain. */
export function allOrNothing(tx: Tx, write: () => void): void {
  const hooks = Reflect.get(tx, libraryHooks) as TxHooks | undefined;
  if (hooks === undefined) write();
  else hooks.allOrNothing(write);
}

function guardWith(wrap: (method: string, write: AsyncCall) => AsyncCall): WriteGuard {
  return (writes) => {
    const guarded = Object.entries(writes).map(([method, write]) => [method, wrap(method, write as AsyncCall)]);
    return Object.fromEntries(guarded) as typeof writes;
  };
}

function join(store: Store, name: string, tx: Tx): TxHooks['include'] {
  checkTx(tx);
  const own = hooksOf(store);
  const given = Reflect.get(tx, libraryHooks) as TxHooks | undefined;
  if (given === undefined) return (call) => call;
  if (own === undefined) return given.include;
  if (own.namespace !== given.namespace) throw foreignTransaction(name, 'namespace');
  if (own.connection === given.connection) return given.include;

  // Two clients of one cluster are the same store. Each learns the id of its cluster with its first request.
  const checkCluster = async (): Promise<void> => {
    if (own.clusterId() === undefined) await store.outsideTransaction(() => store.has(`${name}/`));
    if (given.clusterId() === undefined) await tx.has(`${name}/`);
    if (own.clusterId() !== given.clusterId()) throw foreignTransaction(name, 'cluster or embedded store');
  };
  // Nothing awaits the check, so its error fails the transaction.
  void given.include(checkCluster());
  return given.include;
}

function foreignTransaction(name: string, place: string): Error {
  return invalidArgument(
    `This transaction belongs to another ${place} than ${name}, which would never see its writes. ` +
      `Start the transaction on the store that ${name} was declared with.`,
  );
}
