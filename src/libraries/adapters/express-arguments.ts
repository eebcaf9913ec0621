/** Checks the constructor arguments of the stores for Express. */
import type { Store } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { AdapterConnection } from './connection.ts';

/** Not `instanceof`: the store may come from another copy of the client. */
export function connectionOn(store: unknown, className: string): AdapterConnection {
  if (typeof (Object(store) as { txn?: unknown }).txn === 'function') return new AdapterConnection(store as Store, {});
  throw invalidArgument(
    store instanceof Promise
      ? `The store is a promise. Await it first, as in new ${className}(await open('./data')).`
      : `The first argument must be a store, as in new ${className}(connect('localhost:7001')).`,
  );
}

export function checkOptions(options: unknown, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null) throw invalidArgument('The options must be an object.');
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) {
    throw invalidArgument(`There is no option ${JSON.stringify(unknown)}. Use ${known.join(' or ')}.`);
  }
  if (!('prefix' in options)) return;
  if (options.prefix === undefined) {
    throw invalidArgument(
      'prefix is undefined, which would select the keys of the default prefix. Pass one, or omit it.',
    );
  }
  if (typeof options.prefix !== 'string' || options.prefix === '') {
    throw invalidArgument('prefix must be a string that is not empty.');
  }
}
