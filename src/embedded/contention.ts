/** Competes for a directory's lock. Whoever gets it is the host. */
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { DataDirectoryError } from '../storage/directory/data-directory.ts';
import { giveToOwner } from '../storage/directory/ownership.ts';
import { claimDirectory, type ClaimedDirectory } from './directory.ts';
import { toolGraceMs, type ThreadData } from './messages.ts';
import { checkStore } from './pinned-store.ts';
import { livingHost, runPath, wantedName } from './rendezvous.ts';

const retryMs = 20;

/** How long to wait for a lock whose holder has no socket: it is starting or closing, or is of an earlier release. */
const patienceMs = { exclusive: 250, shared: 10_000 };

/**
 * Resolves with undefined if a store that shares the directory should use another host. Rejects with a
 * DataDirectoryError.
 */
export async function contend({
  directory,
  role,
  isTakeover,
  stamp,
}: ThreadData): Promise<ClaimedDirectory | undefined> {
  const startedAtMs = performance.now();
  let waitMs = role === 'exclusive' ? patienceMs.exclusive : patienceMs.shared;
  for (;;) {
    // Safety: a claim would create files in a directory that has replaced the store's, or create the directory.
    if (stamp !== undefined) checkStore(directory, stamp);
    try {
      return await claimUnlessHosted(directory);
    } catch (error) {
      if (!(error instanceof DataDirectoryError && error.code === 'locked')) throw error;
      const host = await livingHost(directory);
      // An application that starts replaces a command, which may be of another version and finalizes no upgrade.
      const replacesTool = host?.isTool === true && role !== 'tool' && !isTakeover;
      if (replacesTool) {
        waitMs = toolGraceMs + patienceMs.shared;
        fs.writeFileSync(runPath(directory, wantedName), '', { mode: 0o600 });
        giveToOwner(runPath(directory, wantedName));
      } else if (host !== undefined && role !== 'exclusive') return undefined;
      if ((host !== undefined && !replacesTool) || performance.now() - startedAtMs > waitMs) {
        if (host !== undefined && error.message.endsWith('another process')) error.message += ` (pid ${host.pid})`;
        throw error;
      }
    }
    await sleep(retryMs);
  }
}

/** A process loses its locks when any of its code reads the lock files, as a copy of the directory does. */
async function claimUnlessHosted(directory: string): Promise<ClaimedDirectory> {
  const claimed = await claimDirectory(directory);
  try {
    if ((await livingHost(directory)) === undefined) return claimed;
    throw new DataDirectoryError('locked', `data directory ${claimed.path} is in use by another process`);
  } catch (error) {
    await claimed.release();
    throw error;
  }
}
