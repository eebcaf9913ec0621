/**
 * Lets one store at a time start a thread to replace a host. The turn is a socket that is named after that host, and
 * only one store can create that name. If its holder has died, the next number counts.
 *
 * A turn only saves work. A store may contend without one, because the lock decides.
 */
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import type { Server } from 'node:net';
import { isListening, listenAt, readHost, removeFiles, sidePath } from './rendezvous.ts';

/** Returns the function that ends the turn, or undefined if another store has it. Rejects if it cannot tell. */
export async function takeHostTurn(directory: string): Promise<(() => void) | undefined> {
  const lastHost = readHost(directory)?.socket ?? 'host-none.sock';
  for (let number = 0; ; number += 1) {
    const path = sidePath(directory, lastHost, `turn${number}`);
    const server = listenAtOnce(path);
    if (server !== undefined) {
      return () => {
        removeFiles(path);
        server.close();
      };
    }
    // No socket can be created here, as in a new directory.
    if (!fs.existsSync(path)) return () => undefined;
    if (await isListening(path)) return undefined;
  }
}

/**
 * Undefined if `path` exists or cannot be created. Between its bind and its listen, a socket refuses connections like
 * that of a dead holder, so it is linked to `path` only once it listens.
 */
function listenAtOnce(path: string): Server | undefined {
  const ownPath = `${path}.${randomUUID().slice(0, 8)}`;
  const server = listenAt(ownPath, (socket) => socket.destroy())?.unref();
  if (server === undefined) return undefined;
  try {
    fs.linkSync(ownPath, path);
    return server;
  } catch {
    server.close();
    return undefined;
  } finally {
    removeFiles(ownPath);
  }
}
