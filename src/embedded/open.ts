/**
 * A store inside the application's process:
 *
 *     import { open } from 'flotilla/embedded';
 *
 *     const store = await open('./data');
 *     await store.set('greeting', 'hello');
 *     await store.close();
 *
 * A worker thread runs an ordinary node without peers, and the ordinary client speaks HTTP to it through message ports,
 * or through a Unix socket if another store is the directory's host.
 * The store therefore behaves like one from `connect`, and `flotilla start` can serve its directory.
 */
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { optionCheckers } from '../client/arguments/arguments.ts';
import { FlotillaError, invalidArgument } from '../client/flotilla-error.ts';
import type { ConnectOptions } from '../client/options.ts';
import type { Store } from '../client/store.ts';
import { EmbeddedLink } from './link.ts';
import { openLink, temporaryOpening } from './open-link.ts';
import { checkNames, checkOutsideBuild } from './place.ts';

export { FlotillaError, type Store };

export type OpenOptions = Pick<ConnectOptions, 'timeoutMs' | 'autoBatch' | 'token'> & {
  /**
   * The data may be lost. An undefined directory then selects a temporary store, and a new store may be inside a build
   * folder. A directory that is given is never deleted.
   */
  readonly temporary?: boolean;
  /**
   * Uses the directory together with other processes, threads and reloaded modules of the same user. One of them runs
   * the node, and another takes over when it ends. It has no effect on a temporary store.
   */
  readonly shared?: boolean;
};

/**
 * Opens the store in `directory`, which is created if it is missing. Without arguments, the store is temporary, and
 * `close` deletes it. Rejects with a FlotillaError: `directory_in_use`, `cluster_member`, `storage_failed` or
 * `invalid_argument`.
 *
 * @example
 * ```ts
 * import { open } from 'flotilla/embedded';
 *
 * const store = await open('./app-data');
 * await store.set('greeting', 'hello');
 * console.log((await store.get('greeting'))?.text()); // => hello
 * await store.close();
 * ```
 */
// oxlint-disable-next-line typescript/unified-signatures -- An optional directory would accept undefined.
export function open(directory: string | URL, options?: OpenOptions): Promise<Store>;
export function open(): Promise<Store>;
export function open(
  directory: string | URL | undefined,
  options: OpenOptions & { readonly temporary: boolean },
): Promise<Store>;
export async function open(directory?: string | URL, options: OpenOptions = {}): Promise<Store> {
  optionCheckers.open.check(options);
  // `open()` asks for a temporary store, but `open(process.env.DATA_DIR)` does not.
  const mayLoseData = arguments.length === 0 || options.temporary === true;
  if (directory === undefined) {
    if (mayLoseData) return openLink(new EmbeddedLink(await temporaryOpening()), options);
    throw invalidArgument(
      "The directory is undefined. Pass a path, as in open('./data'), or { temporary: true } for a store that " +
        'close() deletes.',
    );
  }
  const path = pathOf(directory);
  checkNames(path);
  if (!mayLoseData) checkOutsideBuild(path);
  const role = options.shared === true ? 'shared' : 'exclusive';
  // Resolved now, because the application may change its working directory later.
  return openLink(new EmbeddedLink({ directory: resolve(path), role }), options);
}

function pathOf(directory: unknown): string {
  const path = directory instanceof URL && directory.protocol === 'file:' ? fileURLToPath(directory) : directory;
  if (typeof path === 'string' && path !== '' && !path.includes('\0')) return path;
  throw invalidArgument(
    "The directory must be a path or a file URL, as in open('./data'). Omit it for a temporary store.",
  );
}
