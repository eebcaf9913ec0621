/** Competes for a directory's lock. Whoever gets it is the host. */
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { DataDirectoryError } from '../storage/directory/data-directory.ts';
import { giveToOwner } from '../storage/directory/ownership.ts';
import { claimDirectory, type ClaimedDirectory } from './directory.ts';
import { toolGraceMs, type ThreadData } from './messages.ts';
import { checkStore } from './pinned-store.ts';
import { livingHost, runPath, wantedName, type Host } from './rendezvous.ts';

const retryMs = 20;

/** How long to wait for a lock whose holder has no socket: it is starting or closing, or does not share the directory. */
const patienceMs = { exclusive: 3000, shared: 10_000 };

/** An application renews its request at each attempt, so an older one is that of an application that has ended. */
const wantedForMs = 1000;

/**
 * Resolves with undefined if a store that shares the directory should use another host. Rejects with a
 * DataDirectoryError.
 */
export async function contend(data: ThreadData): Promise<ClaimedDirectory | undefined> {
  const { directory, role, isTakeover, stamp } = data;
  const startedAtMs = performance.now();
  let waitMs = role === 'exclusive' ? patienceMs.exclusive : patienceMs.shared;
  let isReplacing = false;
  for (;;) {
    // The guests of a host that makes way would otherwise race the application for the lock.
    if (isTakeover) await whileWanted(directory);
    // Safety: a claim would create files in a directory that has replaced the store's, or create the directory.
    if (stamp !== undefined) checkStore(directory, stamp);
    try {
      return await claimUnlessHosted(directory);
    } catch (error) {
      if (!(error instanceof DataDirectoryError && error.code === 'locked')) throw error;
      const host = await livingHost(directory);
      if (host !== undefined) isReplacing = mayReplace(data, host);
      if (isReplacing) {
        waitMs = toolGraceMs + patienceMs.shared;
        fs.writeFileSync(runPath(directory, wantedName), '', { mode: 0o600 });
        giveToOwner(runPath(directory, wantedName));
      } else if (host !== undefined && role !== 'exclusive') return undefined;
      if ((host !== undefined && !isReplacing) || performance.now() - startedAtMs > waitMs) {
        if (host !== undefined && error.message.endsWith('another process')) error.message += ` (pid ${host.pid})`;
        throw error;
      }
    }
    await sleep(retryMs);
  }
}

function mayReplace({ role, isTakeover }: ThreadData, host: Host): boolean {
  if (host.isStandIn === true) return role === 'exclusive';
  // An application that starts replaces a command, which may be of another version and finalizes no upgrade.
  return host.isTool && role !== 'tool' && !isTakeover;
}

async function whileWanted(directory: string): Promise<void> {
  for (;;) {
    const request = fs.statSync(runPath(directory, wantedName), { throwIfNoEntry: false });
    if (request === undefined || Math.abs(Date.now() - request.mtimeMs) > wantedForMs) return;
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
