/** The entries of a data directory that belong to the node. Anything else, such as `lost+found`, is never touched. */
import fs from 'node:fs';
import path from 'node:path';
import { StorageCorruption } from '../corruption.ts';
import { exists, unusableError } from './data-directory.ts';
import { databaseNames } from '../database.ts';

export const identityName = 'identity.json';
export const anchorName = 'anchor';
export const markerName = 'in-doubt.json';
export const noteName = 'rebuilding.json';
export const knownTokensName = 'known-tokens.json';
export const lockName = 'lock';
/** Exists while `flotilla unquarantine` installs files. */
export const journalName = 'unquarantine.json';
/** In a quarantined directory: the node has rejoined its cluster without it. */
export const supersededName = 'superseded.json';
/** Prefix of a quarantined directory inside the data directory. */
export const innerPrefix = 'set-aside.';

const ownNames: ReadonlySet<string> = new Set([
  identityName,
  anchorName,
  markerName,
  noteName,
  knownTokensName,
  lockName,
  ...databaseNames.flatMap((name) => [name, `${name}.syncpoints`]),
  'log.old',
  'HIGHWATER',
  'boot.json',
  'map.json',
  'recovery-audit.jsonl',
  'replicas-in-doubt.json',
]);

export function isOwn(name: string): boolean {
  return ownNames.has(name.replace(/\.new$/, ''));
}

export function isDatabase(name: string): boolean {
  return databaseNames.some((database) => database === name);
}

/** The node's entries, without the lock and the quarantine marker. */
export function dataEntries(directory: string): readonly string[] {
  return fs.readdirSync(directory).filter((name) => isOwn(name) && name !== lockName && name !== markerName);
}

/** The files of `log/` or `state/`, either of which may be a volume of its own. */
export function databaseFiles(database: string): readonly string[] {
  if (!exists(database)) return [];
  return fs
    .readdirSync(database)
    .filter((name) => /^\w/.test(name) && name !== 'lost+found' && !name.startsWith(innerPrefix));
}

/** Both databases are created before a node becomes a member. A member without them has forgotten its votes. */
export function expectDatabases(directory: string): void {
  for (const database of databaseNames.map((name) => path.join(directory, name))) {
    // An interrupted format upgrade leaves the log under this name.
    if (databaseFiles(database).length > 0 || exists(`${database}.old`)) continue;
    throw new StorageCorruption(`${database} is missing or empty`);
  }
}

/**
 * Throws a DataDirectoryError unless this process can use every file of the node. Changes nothing.
 *
 * Safety: this runs before LevelDB opens, because LevelDB skips a log file that it cannot open and then deletes it.
 */
export function checkAccess(directory: string): void {
  try {
    for (const name of fs.readdirSync(directory).filter(isOwn)) checkEntry(path.join(directory, name));
  } catch (error) {
    throw unusableError(directory, error);
  }
}

/** Files that are written in place. The others are only read, replaced or deleted. */
const writtenInPlace = /^(LOCK|HIGHWATER)$|\.(wal|new)$/;

function checkEntry(entry: string): void {
  const { R_OK, W_OK, X_OK } = fs.constants;
  try {
    if (!fs.statSync(entry).isDirectory()) {
      return fs.accessSync(entry, writtenInPlace.test(path.basename(entry)) ? R_OK | W_OK : R_OK);
    }
    fs.accessSync(entry, R_OK | W_OK | X_OK);
  } catch (error) {
    // Another process may be running here and deleting files; the lock reports that. A dangling link is an error.
    const isGone = (error as NodeJS.ErrnoException).code === 'ENOENT' && !isLink(entry);
    if (!isGone) throw error;
  }
  for (const name of databaseFiles(entry)) checkEntry(path.join(entry, name));
}

export function isLink(entry: string): boolean {
  return fs.lstatSync(entry, { throwIfNoEntry: false })?.isSymbolicLink() === true;
}
