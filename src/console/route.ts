/**
 * The console's URLs. They are fragments, because a browser resolves `.` and `..` in a path but not there, and because
 * a fragment keeps key names out of the access logs of proxies.
 */
import { keyFromText, keyLabel, percentDecode, percentEncode, slash, type Key } from './keys/key.ts';

export type Route =
  | { readonly view: 'overview' | 'operations' | 'leases' | 'access' | 'unknown' }
  | {
      readonly view: 'keys';
      readonly prefix: Key;
      readonly delimiter: Key;
      readonly flat: boolean;
      readonly cursor: string | undefined;
    }
  | { readonly view: 'node'; readonly id: string }
  | { readonly view: 'key'; readonly key: Key; readonly delimiter: Key }
  | { readonly view: 'new'; readonly folder: Key; readonly delimiter: Key };

export function parseRoute(hash: string): Route {
  const [, view = '', rest = '', query = ''] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  const key = percentDecode(rest);
  const options = new URLSearchParams(query);
  const delimiter = keyFromText(options.get('delimiter') || slash);
  if (view === 'keys') {
    return { view, prefix: key, delimiter, flat: options.has('flat'), cursor: options.get('cursor') ?? undefined };
  }
  if (view === 'key' && key !== '') return { view, key, delimiter };
  if (view === 'node' && key !== '') return { view, id: keyLabel(key) };
  if (view === 'new') return { view, folder: key, delimiter };
  if (view === 'operations' || view === 'leases' || view === 'access') return { view };
  return { view: view === '' ? 'overview' : 'unknown' };
}

export const nodeHref = (id: string): string => `#/node/${encodeURIComponent(id)}`;
export const keyHref = (key: Key, delimiter = slash): string => `#/key/${percentEncode(key)}${queryOf({ delimiter })}`;
export const folderHref = (prefix: Key, options: KeyOptions): string =>
  `#/keys/${percentEncode(prefix)}${queryOf(options)}`;
export const newKeyHref = (folder: Key, delimiter: Key): string =>
  `#/new/${percentEncode(folder)}${queryOf({ delimiter })}`;

interface KeyOptions {
  readonly delimiter: Key;
  readonly flat?: boolean;
  readonly cursor?: string | undefined;
}

/** Omits the defaults. */
function queryOf({ delimiter, flat, cursor }: KeyOptions): string {
  const options = [
    delimiter !== slash && `delimiter=${percentEncode(delimiter)}`,
    flat === true && 'flat',
    cursor !== undefined && `cursor=${encodeURIComponent(cursor)}`,
  ].filter((option) => option !== false);
  return options.length === 0 ? '' : `?${options.join('&')}`;
}
