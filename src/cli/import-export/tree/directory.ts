/**
 * Reads a directory as a tree: each file is one key, byte for byte. The calls are synchronous, because the command has
 * nothing else to do meanwhile, and they take a fraction of the time for small files.
 */
import { isUtf8 } from 'node:buffer';
import { existsSync, readdirSync, readFileSync, realpathSync, statSync, type Dirent } from 'node:fs';
import { isAbsolute, join, relative, sep } from 'node:path';
import { getSystemErrorMap } from 'node:util';
import { InputError, quoted } from '../../../libraries/import-export/input-error.ts';
import { isDumpFile } from './dump-likeness.ts';
import { tooLarge, tooManyKeys, Tree, treeLimits } from './tree.ts';

export interface DirectoryOptions {
  /** A name that starts with a dot is refused without one of these two. */
  readonly skipHidden?: boolean | undefined;
  readonly keepHidden?: boolean | undefined;
  /** If it is set, the files may be those of an export, a backup or a store. */
  readonly format?: string | undefined;
}

/**
 * Kubernetes keeps the files of a mounted ConfigMap or Secret in a folder such as `..2030_01_31_12_00_00.123`. The
 * visible names are links into it through `..data`, which an update replaces.
 */
const mountLink = '..data';
const mountFolder = /^\.\.(?:data|data_tmp|\d{4}_[\d_.]+)$/;

const storeFiles = ['identity.json', 'anchor'];

/** Throws an `InputError`. */
export function readDirectory(path: string, options: DirectoryOptions): Tree {
  const root = reading('', () => realpathSync.native(path));
  if (options.format === undefined && storeFiles.every((name) => existsSync(join(root, name)))) {
    throw new InputError(
      'It is the data directory of a store. Read its keys with "flotilla export". To store the files, pass --format directory.',
    );
  }
  const walk = new DirectoryWalk(root, options);
  walk.addFolder('', [root]);
  return walk.tree;
}

class DirectoryWalk {
  readonly tree = new Tree('directory');
  readonly #root: string;
  readonly #options: DirectoryOptions;
  /** Counts folders too, because links can multiply empty ones. */
  #entries = 0;

  constructor(root: string, options: DirectoryOptions) {
    this.#root = root;
    this.#options = options;
  }

  /** `folder` is empty or ends with a slash. `trail` has the real paths from the root to this folder. */
  addFolder(folder: string, trail: readonly string[]): void {
    const path = trail.at(-1) as string;
    const entries = reading(folder, () => readdirSync(path, { withFileTypes: true, encoding: 'buffer' }));
    const isMount = entries.some((entry) => entry.isSymbolicLink() && entry.name.toString() === mountLink);
    const version = (): string => (isMount ? reading(folder, () => realpathSync.native(join(path, mountLink))) : '');
    const versionBefore = version();
    for (const entry of entries) {
      if (!(isMount && mountFolder.test(entry.name.toString()))) this.#addEntry(entry, folder, trail);
    }
    if (version() !== versionBefore) throw new InputError('The mount was updated while it was being read. Try again.');
  }

  #addEntry(entry: Dirent<Buffer>, folder: string, trail: readonly string[]): void {
    const ownName = entry.name.toString();
    const name = folder + ownName;
    if (ownName.startsWith('.') && this.#options.keepHidden !== true) {
      if (this.#options.skipHidden === true) return;
      throw new InputError(
        `${quoted(name)} is hidden. Pass --skip-hidden to omit names that start with a dot, or --keep-hidden to import them.`,
      );
    }
    if (!isUtf8(entry.name)) throw new InputError(`The name ${quoted(name)} is not UTF-8. Rename it.`);
    this.#entries += 1;
    if (this.#entries > treeLimits.keysMax) throw tooManyKeys();
    const given = join(trail.at(-1) as string, ownName);
    const path = entry.isSymbolicLink() ? this.#follow(name, given) : given;
    const stats = reading(name, () => statSync(path));
    if (stats.isDirectory()) {
      if (trail.includes(path)) throw new InputError(`The link ${quoted(name)} leads to a loop. Remove it.`);
      return this.addFolder(`${name}/`, [...trail, path]);
    }
    if (!stats.isFile()) throw new InputError(`${quoted(name)} is a pipe, a socket or a device. Move it elsewhere.`);
    if (stats.size > treeLimits.bytesMax) throw tooLarge(`${treeLimits.bytesMax / 1024 / 1024} MiB`);
    const value = reading(name, () => readFileSync(path));
    if (this.#options.format === undefined && isDumpFile(name, value)) {
      throw new InputError(
        `${quoted(name)} is an export, a backup or part of an archive. Import that file by its name, or the directory ` +
          "that has the archive's folder, which is named by a cluster's id. To store the files, pass --format directory.",
      );
    }
    this.tree.add(name, { value });
  }

  /** Safety: a link in a repository must not publish another file of the machine, or the credentials in `.git`. */
  #follow(name: string, link: string): string {
    const target = reading(name, () => realpathSync.native(link));
    const fromRoot = relative(this.#root, target);
    const parts = fromRoot.split(sep);
    if (parts[0] === '..' || isAbsolute(fromRoot)) {
      throw new InputError(
        `The link ${quoted(name)} leads out of the directory. To import its target, copy the directory with "cp -RL".`,
      );
    }
    if (this.#options.keepHidden !== true && parts.some((part) => part.startsWith('.') && !mountFolder.test(part))) {
      throw new InputError(`The link ${quoted(name)} leads to a hidden name. Replace it with a copy, or remove it.`);
    }
    return target;
  }
}

function reading<Result>(name: string, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    const { errno, code } = error as NodeJS.ErrnoException;
    if (errno === undefined) throw error;
    const reason = getSystemErrorMap().get(errno)?.[1] ?? String(code);
    throw new InputError(`Cannot read ${name === '' ? 'it' : quoted(name)}: ${reason}.`);
  }
}
