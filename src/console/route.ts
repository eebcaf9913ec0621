/**
 * The console's URLs. They are fragments, because a browser resolves `.` and `..` in a path but not there, and because
 * a fragment keeps key names out of the access logs of proxies.
 */
import type { JobState } from '../libraries/queue/jobs/records.ts';
import {
  folderOf,
  keyAfter,
  keyFromText,
  keyLabel,
  percentDecode,
  percentEncode,
  slash,
  type Key,
} from './keys/key.ts';

export interface QueueName {
  readonly namespace: Key;
  readonly name: string;
}

export const jobStates: readonly JobState[] = ['waiting', 'delayed', 'active', 'dead', 'completed'];

export type Route =
  | { readonly view: 'overview' | 'queues' | 'operations' | 'leases' | 'access' | 'unknown' }
  | {
      readonly view: 'keys';
      readonly prefix: Key;
      readonly delimiter: Key;
      readonly flat: boolean;
      readonly table?: boolean;
      readonly cursor: string | undefined;
    }
  | { readonly view: 'queue'; readonly queue: QueueName; readonly state: JobState }
  | { readonly view: 'node'; readonly id: string }
  | { readonly view: 'key'; readonly key: Key; readonly delimiter: Key }
  | { readonly view: 'load'; readonly prefix: Key; readonly caller: string }
  | { readonly view: 'sizes'; readonly prefix: Key; readonly delimiter: Key }
  | { readonly view: 'changes'; readonly name: Key; readonly delimiter: Key; readonly isPrefix: boolean }
  | { readonly view: 'new'; readonly folder: Key; readonly delimiter: Key };

export function parseRoute(hash: string): Route {
  const [, view = '', rest = '', query = ''] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  const key = percentDecode(rest);
  const options = new URLSearchParams(query);
  const delimiter = keyFromText(options.get('delimiter') || slash);
  if (view === 'keys') {
    const cursor = options.get('cursor') ?? undefined;
    return {
      view,
      prefix: key,
      delimiter,
      flat: options.has('flat'),
      cursor,
      ...(options.has('table') && { table: true }),
    };
  }
  if (view === 'queue') return queueRoute(key, options);
  if (view === 'key' && key !== '') return { view, key, delimiter };
  if (view === 'node' && key !== '') return { view, id: keyLabel(key) };
  if (view === 'load') return { view, prefix: key, caller: options.get('caller') ?? '' };
  if (view === 'sizes') return { view, prefix: key, delimiter };
  if (view === 'changes') {
    const isFolder = key.endsWith(delimiter) && !options.has('key');
    return { view, name: key, delimiter, isPrefix: key === '' || isFolder || options.has('prefix') };
  }
  if (view === 'new') return { view, folder: key, delimiter };
  if (view === 'queues' || view === 'operations' || view === 'leases' || view === 'access') return { view };
  return { view: view === '' ? 'overview' : 'unknown' };
}

/** The path ends with the queue's name. Only after a namespace without a final slash must the URL say which part. */
function queueRoute(path: Key, options: URLSearchParams): Route {
  const name = options.get('name') ?? keyAfter(path, folderOf(path, slash));
  if (!/^[\w.:-]{1,64}$/.test(name) || !path.endsWith(name)) return { view: 'unknown' };
  const state = jobStates.find((each) => each === options.get('state')) ?? 'waiting';
  return { view: 'queue', queue: { namespace: path.slice(0, -name.length) as Key, name }, state };
}

export function queueHref({ namespace, name }: QueueName, state: JobState): string {
  const options = new URLSearchParams({
    ...(namespace !== folderOf(namespace, slash) && { name }),
    ...(state !== 'waiting' && { state }),
  });
  return `#/queue/${percentEncode(namespace)}${name}${options.size === 0 ? '' : `?${options.toString()}`}`;
}

export const nodeHref = (id: string): string => `#/node/${encodeURIComponent(id)}`;
export const keyHref = (key: Key, delimiter = slash): string => `#/key/${percentEncode(key)}${queryOf({ delimiter })}`;
export const folderHref = (prefix: Key, options: KeyOptions): string =>
  `#/keys/${percentEncode(prefix)}${queryOf(options)}`;
export const newKeyHref = (folder: Key, delimiter: Key): string =>
  `#/new/${percentEncode(folder)}${queryOf({ delimiter })}`;
export const sizesHref = (prefix: Key, delimiter: Key): string =>
  `#/sizes/${percentEncode(prefix)}${queryOf({ delimiter })}`;
/** A name that ends with the delimiter stands for a folder, unless the URL says that it is a key. */
export const changesHref = (name: Key, options: KeyOptions): string =>
  `#/changes/${percentEncode(name)}${queryOf({ ...options, isKey: options.isPrefix !== true && name.endsWith(options.delimiter) })}`;
export const loadHref = (prefix: Key, caller = ''): string =>
  `#/load/${percentEncode(prefix)}${caller && `?caller=${percentEncode(keyFromText(caller))}`}`;

interface KeyOptions {
  readonly delimiter: Key;
  readonly isPrefix?: boolean;
  readonly isKey?: boolean;
  readonly flat?: boolean;
  readonly table?: boolean;
  readonly cursor?: string | undefined;
}

/** Omits the defaults. */
function queryOf({ delimiter, isPrefix, isKey, flat, table, cursor }: KeyOptions): string {
  const options = [
    delimiter !== slash && `delimiter=${percentEncode(delimiter)}`,
    isPrefix === true && 'prefix',
    isKey === true && 'key',
    flat === true && 'flat',
    table === true && 'table',
    cursor !== undefined && `cursor=${encodeURIComponent(cursor)}`,
  ].filter((option) => option !== false);
  return options.length === 0 ? '' : `?${options.join('&')}`;
}
