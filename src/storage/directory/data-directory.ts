import fs from 'node:fs';
import path from 'node:path';
import { syncDirectory } from '../../base/sync-directory.ts';
import { errorMessage } from '../../base/errors.ts';

export type DataDirectoryProblem =
  | 'locked'
  | 'not_writable'
  | 'wrong_node'
  | 'wrong_cluster'
  | 'unsupported_format'
  | 'restore_interrupted';

/** The node cannot use its data directory, and has not changed it. The message is one line for the operator. */
export class DataDirectoryError extends Error {
  override readonly name = 'DataDirectoryError';
  readonly code: DataDirectoryProblem;

  constructor(code: DataDirectoryProblem, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** Durably creates the directory with mode 0700 and checks that it is writable. Throws `not_writable`. */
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
  const reason = errorMessage(cause);
  const remedy = /permission denied/i.test(reason) ? '; give the user that runs the node ownership of its files' : '';
  return new DataDirectoryError('not_writable', `data directory ${directory} can't be used: ${reason}${remedy}`, {
    cause,
  });
}

/** Unlike `fs.existsSync`, throws when it cannot tell, so that an unreadable file is never taken for a missing one. */
export function exists(file: string): boolean {
  return fs.lstatSync(file, { throwIfNoEntry: false }) !== undefined;
}

/** Node's `recursive` option loops forever where every mkdir fails with ENOENT, as in /proc. */
function makeDirectory(directory: string): void {
  if (fs.existsSync(directory)) return;
  const parent = path.dirname(directory);
  makeDirectory(parent);
  try {
    fs.mkdirSync(directory, { mode: 0o700 });
  } catch (error) {
    // Nodes that start together may share a parent.
    if (!fs.existsSync(directory)) throw error;
  }
  syncDirectory(parent);
}
