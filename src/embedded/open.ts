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
import { existsSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { optionCheckers } from '../client/arguments/arguments.ts';
import { FlotillaError, invalidArgument } from '../client/flotilla-error.ts';
import type { ConnectOptions } from '../client/options.ts';
import type { Store } from '../client/store.ts';
import { buildFolderAround } from './build-folders.ts';
import { EmbeddedLink } from './link.ts';
import { openLink, temporaryOpening } from './open-link.ts';

export { FlotillaError, type Store };

export type OpenOptions = Pick<ConnectOptions, 'timeoutMs' | 'autoBatch' | 'token'> & {
  /**
   * Whether an undefined directory may select a temporary store. If it is omitted, that causes a warning. A directory
   * that is given is never deleted.
   */
  readonly temporary?: boolean;
  /**
   * Uses the directory together with other processes, threads and reloaded modules of the same user. One of them runs
   * the node, and another takes over when it ends. It has no effect on a temporary store.
   */
  readonly shared?: boolean;
};

/**
 * Opens the store in `directory`, which is created if it is missing. Without one, the store is temporary, and `close`
 * deletes it. Rejects with a FlotillaError: `directory_in_use`, `cluster_member`, `storage_failed` or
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
export async function open(directory?: string | URL, options: OpenOptions = {}): Promise<Store> {
  optionCheckers.open.check(options);
  const isTemporary = directory === undefined;
  // `open()` asks for a temporary store. `open(process.env.DATA_DIR)` may not mean to.
  if (isTemporary && arguments.length > 0) checkTemporary(options);
  if (isTemporary) return openLink(new EmbeddedLink(await temporaryOpening()), options);
  const role = options.shared === true ? 'shared' : 'exclusive';
  const path = pathOf(directory);
  const isNew = !existsSync(join(path, 'identity.json'));
  const store = await openLink(new EmbeddedLink({ directory: path, role }), options);
  if (isNew) checkPlace(await realpath(path).catch(() => path));
  return store;
}

function checkPlace(directory: string): void {
  const folder = buildFolderAround(directory);
  if (folder === undefined) return;
  warnOnce(
    'FLOTILLA_BUILD_DIRECTORY',
    `open() has created a store in ${JSON.stringify(directory)}. The next build or install may delete ` +
      `${JSON.stringify(folder)}, and the data with it. Pass an absolute path outside that folder.`,
  );
}

function checkTemporary({ temporary }: OpenOptions): void {
  if (temporary === true) return;
  if (temporary === false) throw invalidArgument("The directory is undefined. Pass a path, as in open('./data').");
  warnOnce(
    'FLOTILLA_TEMPORARY_STORE',
    'The directory passed to open() is undefined, so the store is temporary, and close() deletes its data. ' +
      'Pass a path, or { temporary: true } if that is intended.',
  );
}

/** Blank, or the result of joining a missing value into a path. */
const suspectPath = /^\s+$|^(undefined|null)([/\\]|$)/;

/** Resolved now, because the application may change its working directory later. */
function pathOf(directory: unknown): string {
  const path = directory instanceof URL && directory.protocol === 'file:' ? fileURLToPath(directory) : directory;
  if (typeof path !== 'string' || path === '' || path.includes('\0')) {
    throw invalidArgument(
      "The directory must be a path or a file URL, as in open('./data'). Omit it for a temporary store.",
    );
  }
  if (suspectPath.test(path)) {
    const message = `The directory passed to open() is ${JSON.stringify(path)}, which suggests a missing setting.`;
    warnOnce('FLOTILLA_SUSPECT_DIRECTORY', `${message} The data is in ${JSON.stringify(resolve(path))}.`);
  }
  return resolve(path);
}

const warned = new Set<string>();

function warnOnce(code: string, message: string): void {
  if (!warned.has(code)) process.emitWarning(message, { type: 'FlotillaWarning', code });
  warned.add(code);
}
