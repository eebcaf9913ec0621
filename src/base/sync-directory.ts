/** Makes the creation, renaming and removal of a directory's entries durable. */
import fs from 'node:fs';
import { open } from 'node:fs/promises';
import { canSyncDirectories } from './platform.ts';

export function syncDirectory(directory: string): void {
  if (!canSyncDirectories) return;
  const handle = fs.openSync(directory, 'r');
  try {
    fs.fsyncSync(handle);
  } finally {
    fs.closeSync(handle);
  }
}

/** For code that must not block the event loop. */
export async function syncDirectoryAsync(directory: string): Promise<void> {
  if (!canSyncDirectories) return;
  const handle = await open(directory, 'r');
  await handle.sync().finally(() => handle.close());
}
