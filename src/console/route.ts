/**
 * The console's URLs. They are fragments, because a browser resolves `.` and `..` in a path but not there, and because
 * a fragment keeps key names out of the access logs of proxies.
 */
import { keyLabel, percentDecode, percentEncode, type Key } from './keys/key.ts';

export type Route =
  | { readonly view: 'overview' | 'operations' | 'leases' | 'access' | 'unknown' }
  | { readonly view: 'keys'; readonly prefix: Key; readonly flat: boolean; readonly cursor: string | undefined }
  | { readonly view: 'node'; readonly id: string }
  | { readonly view: 'key'; readonly key: Key }
  | { readonly view: 'new'; readonly folder: Key };

export function parseRoute(hash: string): Route {
  const [, view = '', rest = '', query = ''] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  const key = percentDecode(rest);
  if (view === 'keys') {
    const options = new URLSearchParams(query);
    return { view, prefix: key, flat: options.has('flat'), cursor: options.get('cursor') ?? undefined };
  }
  if (view === 'key' && key !== '') return { view, key };
  if (view === 'node' && key !== '') return { view, id: keyLabel(key) };
  if (view === 'new') return { view, folder: key };
  if (view === 'operations' || view === 'leases' || view === 'access') return { view };
  return { view: view === '' ? 'overview' : 'unknown' };
}

export const nodeHref = (id: string): string => `#/node/${encodeURIComponent(id)}`;
export const keyHref = (key: Key): string => `#/key/${percentEncode(key)}`;
export const newKeyHref = (folder: Key): string => `#/new/${percentEncode(folder)}`;

export function folderHref(
  prefix: Key,
  { flat, cursor }: { flat?: boolean; cursor?: string | undefined } = {},
): string {
  const options = [flat === true && 'flat', cursor !== undefined && `cursor=${encodeURIComponent(cursor)}`];
  const query = options.filter((option) => option !== false).join('&');
  return `#/keys/${percentEncode(prefix)}${query === '' ? '' : `?${query}`}`;
}
