import fs from 'node:fs';
import path from 'node:path';

export type DataDirectoryProblem =
  | 'locked'
  | 'not_writable'
  | 'wrong_node'
  | 'wrong_cluster'
  | 'unsupported_format'
  | 'restore_interrupted';

/** Why a node can't use its data directory. The message is one line for whoever started it; nothing in the directory was changed. */
export class DataDirectoryError extends Error {
  override readonly name = 'DataDirectoryError';
  readonly code: DataDirectoryProblem;

  constructor(code: DataDirectoryProblem, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** Makes the directory (0700: what is in it is nobody else's) durably, and makes sure that it can be written to. Fails with `not_writable`. */
export function prepareDirectory(directory: string): void {
  try {
    makeDirectory(path.resolve(directory));
    fs.accessSync(directory, fs.constants.R_OK | fs.constants.W_OK | fs.constants.X_OK);
  } catch (error) {
    throw unusableError(directory, error);
  }
}

/** An error of the environment, which says nothing about the data. */
export function unusableError(directory: string, cause: unknown): DataDirectoryError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  const remedy = /permission denied/i.test(reason) ? '; give the user that runs the node ownership of its files' : '';
  return new DataDirectoryError('not_writable', `data directory ${directory} can't be used: ${reason}${remedy}`, {
    cause,
  });
}

/** Unlike `fs.existsSync`, throws when it cannot tell, so that an unreadable file is never taken for a missing one. */
export function exists(file: string): boolean {
  return fs.lstatSync(file, { throwIfNoEntry: false }) !== undefined;
}

/** Parents first, one by one: Node's own `recursive` never returns where a file system answers ENOENT to every mkdir, as /proc does. */
function makeDirectory(directory: string): void {
  if (fs.existsSync(directory)) return;
  const parent = path.dirname(directory);
  makeDirectory(parent);
  fs.mkdirSync(directory, { mode: 0o700 });
  syncDirectory(parent);
}

/** Makes names in a directory durable: created, renamed and removed ones. */
export function syncDirectory(directory: string): void {
  const handle = fs.openSync(directory, 'r');
  try {
    fs.fsyncSync(handle);
  } finally {
    fs.closeSync(handle);
  }
}
