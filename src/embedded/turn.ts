/**
 * Lets one store at a time start a thread to replace a host. The turn is a socket that is named after that host, and
 * only one store can bind it. If its holder has died, the next number counts.
 *
 * Safety: a turn only saves work. A store may contend without one, because the lock decides.
 */
import fs from 'node:fs';
import { isListening, listenAt, readHost, removeFiles, sidePath } from './rendezvous.ts';

/** Returns the function that ends the turn, or undefined if another store has it. Rejects if it cannot tell. */
export async function takeTurn(directory: string): Promise<(() => void) | undefined> {
  const lastHost = readHost(directory)?.socket ?? 'host-none.sock';
  for (let number = 0; ; number += 1) {
    const path = sidePath(directory, lastHost, `turn${number}`);
    const server = listenAt(path, (socket) => socket.destroy())?.unref();
    if (server !== undefined) {
      return () => {
        server.close();
        removeFiles(path);
      };
    }
    // No socket can be created here, as in a new directory.
    if (!fs.existsSync(path)) return () => undefined;
    if (await isListening(path)) return undefined;
  }
}
