/** An application may keep files of its own in the data directory, but not under the store's names. */
import fs from 'node:fs';
import { join } from 'node:path';
import { DataDirectoryError, exists } from '../storage/directory/data-directory.ts';
import { anchorName, databaseFiles, identityName, lockName } from '../storage/directory/layout.ts';
import { guardName, runName } from './rendezvous.ts';

const levelFile = /^(CURRENT|LOCK|LOG(\.old)?|MANIFEST-\d+|\d+\.(log|ldb|dbtmp))$/;

/** The store's folders, each with a name by which its contents are recognized. */
const folders: Readonly<Record<string, RegExp>> = {
  log: new RegExp(`\\.wal$|${levelFile.source}`),
  state: levelFile,
  [lockName]: levelFile,
  [guardName]: new RegExp(`^(${lockName}|${runName})$`),
};

/** Before a store is created, throws a DataDirectoryError if one of its names is taken. Changes nothing. */
export function checkCollisions(directory: string): void {
  const wasUsed = (): boolean => [anchorName, 'state/CURRENT'].some((name) => fs.existsSync(join(directory, name)));
  if (wasUsed()) return;
  const taken = [
    ...Object.entries(folders).flatMap(([name, own]) => foreignEntry(directory, name, own) ?? []),
    ...[identityName, 'map.json', 'boot.json'].filter((name) => isForeignFile(join(directory, name))),
  ];
  // Another store may have created the directory meanwhile.
  if (taken.length === 0 || wasUsed()) return;
  const names = taken.map((name) => name.split('/')[0]).join(', ');
  throw new DataDirectoryError(
    'not_writable',
    `${directory} holds ${taken.join(', ')}, but the store needs ${names} for its own data. ` +
      `Give it a directory of its own, such as ${join(directory, 'store')}`,
  );
}

function foreignEntry(directory: string, name: string, own: RegExp): string | undefined {
  const stats = fs.statSync(join(directory, name), { throwIfNoEntry: false });
  if (stats === undefined) return undefined;
  if (!stats.isDirectory()) return name;
  const files = databaseFiles(join(directory, name));
  return files.length === 0 || files.some((file) => own.test(file)) ? undefined : `${name}/${files[0]}`;
}

function isForeignFile(file: string): boolean {
  return exists(file) && !(fs.statSync(file).isFile() && fs.readFileSync(file, 'utf8').includes('"checksum"'));
}
