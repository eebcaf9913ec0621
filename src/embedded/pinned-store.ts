/**
 * Recognizes the store that was opened, so that a guest neither takes over nor calls another one at the same path. A
 * copy has the same cluster id, but would repeat revisions and fencing tokens.
 *
 * A replaced directory has other folders. One that was overwritten in place, as by rsync, has an earlier start.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { fileIdentity } from '../base/platform.ts';
import { readChecked } from '../storage/directory/checked-file.ts';
import { FileLost, throwIfMissing } from '../storage/directory/pinned-file.ts';

/** It can be sent to a thread. */
export interface StoreStamp {
  /** The device and inode of each folder with data, by name. */
  readonly folders: Readonly<Record<string, string>>;
  /** The latest start of a node that was seen. */
  readonly start: NodeStart;
}

interface NodeStart {
  readonly incarnation: number;
  readonly nonce: string;
}

export class PinnedStore {
  readonly #directory: string;
  /** While a folder is open, a replacement cannot get its inode number. */
  readonly #descriptors: number[] = [];
  #stamp: StoreStamp;

  /** Call it once a host is ready. Throws if the directory cannot be read. */
  constructor(directory: string) {
    this.#directory = directory;
    try {
      const folders = { log: this.#pin('log'), state: this.#pin('state') };
      this.#stamp = { folders, start: readStart(directory) };
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Throws like `checkStore`. */
  check(): StoreStamp {
    this.#stamp = checkStore(this.#directory, this.#stamp);
    return this.#stamp;
  }

  close(): void {
    for (const descriptor of this.#descriptors.splice(0)) fs.closeSync(descriptor);
  }

  #pin(name: string): string {
    const descriptor = fs.openSync(join(this.#directory, name), 'r');
    this.#descriptors.push(descriptor);
    return fileIdentity(fs.fstatSync(descriptor, { bigint: true }));
  }
}

/** Returns the current stamp. Throws a FileLost if the path leads to another store, and another error if it cannot tell. */
export function checkStore(directory: string, { folders, start: seen }: StoreStamp): StoreStamp {
  try {
    for (const [name, inode] of Object.entries(folders)) {
      const found = fs.statSync(join(directory, name), { bigint: true });
      if (fileIdentity(found) !== inode) throw new FileLost(directory, 'replaced');
    }
    const start = readStart(directory);
    if (start.incarnation <= seen.incarnation && start.nonce !== seen.nonce) throw new FileLost(directory, 'replaced');
    return { folders, start };
  } catch (error) {
    throwIfMissing(directory, error);
    throw error;
  }
}

function readStart(directory: string): NodeStart {
  const file = join(directory, 'identity.json');
  const stored = readChecked(file) as NodeStart | undefined;
  if (stored === undefined) throw new Error(`${file} is corrupt`);
  return { incarnation: stored.incarnation, nonce: stored.nonce };
}
