/** Reads the keys of a folder and its subfolders as they were at one instant, including leased ones. */
import { FlotillaError, type Store } from '../../client/connect.ts';
import { hasCode, invalidArgument } from '../../client/flotilla-error.ts';
import { withNewSnapshots } from '../../client/keys/held-snapshot.ts';
import { withSnapshotAdvice } from '../session/lost-snapshot.ts';
import type { StoredValue } from './variables.ts';

/** All that macOS gives to the arguments and variables of a program, and half of what Linux usually does. */
const environmentBytesMax = 2 ** 20;
/** The `=`, the final NUL and a pointer. */
const variableOverheadBytes = 10;

/** The values are in key order. Throws a `FlotillaError`. */
export async function readFolder(store: Store, folder: string): Promise<StoredValue[]> {
  try {
    return await withNewSnapshots(() => scanFolder(store, folder));
  } catch (cause) {
    if (!hasCode(cause, 'txn_conflict')) throw withSnapshotAdvice(cause, 'Run the command again.');
    const detail =
      'The keys kept changing while they were read, so the variables would not show one moment. Try again, finish ' +
      `upgrading the nodes to 0.10, or move the keys that change often out of ${JSON.stringify(folder)}.`;
    throw new FlotillaError({ code: 'precondition_failed', detail, outcome: 'not_applied', retryable: true, cause });
  }
}

async function scanFolder(store: Store, folder: string): Promise<StoredValue[]> {
  const stored: StoredValue[] = [];
  const folderBytes = Buffer.byteLength(folder);
  let bytes = 0;
  // Safety: unlike the default, `snapshot` never mixes moments while a member runs 0.9. It then reads a single page.
  for await (const { key, value } of store.scan({ prefix: folder, consistency: 'snapshot' })) {
    stored.push({ key: Buffer.from(key), value });
    bytes += Buffer.byteLength(key) - folderBytes + value.length + variableOverheadBytes;
    if (bytes <= environmentBytesMax) continue;
    throw invalidArgument(
      `The keys in ${JSON.stringify(folder)} come to more than 1 MiB, which is too much for an environment. ` +
        'Use a longer prefix, or move the large values out of this one.',
    );
  }
  return stored;
}
