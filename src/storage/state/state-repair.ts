/** Repairs for a copy of the state database. The result must pass the start-up checks before it is used. */
import fs from 'node:fs';
import path from 'node:path';
import { ClassicLevel } from 'classic-level';
import { exists } from '../directory/data-directory.ts';
import { databaseFiles } from '../directory/layout.ts';

/** Points a missing or corrupt CURRENT at the newest manifest. LevelDB rewrites it durably when it opens. */
export function maybeRewriteCurrent(database: string): boolean {
  const manifests = databaseFiles(database).filter((name) => /^MANIFEST-\d+$/.test(name));
  const newest = manifests.toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true })).at(-1);
  const current = path.join(database, 'CURRENT');
  const content = exists(current) ? fs.readFileSync(current, 'latin1') : '';
  if (newest === undefined || manifests.some((name) => content === `${name}\n`)) return false;
  fs.writeFileSync(current, `${newest}\n`);
  return true;
}

/** Creates an empty database, which the node fills by applying its logs from the beginning. */
export async function resetState(database: string): Promise<void> {
  const level = new ClassicLevel(database, { errorIfExists: true });
  await level.open();
  await level.close();
}
