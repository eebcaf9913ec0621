/**
 * The private folder through which the stores of one directory find each other:
 *
 *     embedded/run/host.json        names the host, which holds the directory's lock
 *     embedded/run/host-ID.sock     its HTTP socket
 *     embedded/run/wanted           asks a command that is the host to make way for an application
 *     embedded/run/ID.{leases,sock} see `lease-journal.ts`
 *
 * Safety: nothing here lets a store write. Only the lock does, so a stale or missing file costs a retry at most.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { probeUnix } from '../network/sockets/unix.ts';

export interface Host {
  readonly pid: number;
  /** The name of its socket. */
  readonly socket: string;
  /** It is a `flotilla` command, and not an application. */
  readonly isTool: boolean;
  /** Until then, its socket accepts connections but does not read them. */
  readonly isReady: boolean;
}

export const guardName = 'embedded';
export const runName = 'run';
export const hostName = 'host.json';
export const wantedName = 'wanted';

export function runPath(directory: string, name = ''): string {
  return join(directory, guardName, runName, name);
}

/** The last host, which may be gone. */
export function readHost(directory: string): Host | undefined {
  try {
    const host = JSON.parse(fs.readFileSync(runPath(directory, hostName), 'utf8')) as Host;
    return /^host-\w+\.sock$/.test(host.socket) ? host : undefined;
  } catch {
    return undefined;
  }
}

/** The host, if its socket accepts a connection. That of a frozen host does. */
export async function livingHost(directory: string): Promise<Host | undefined> {
  const host = readHost(directory);
  if (host === undefined) return undefined;
  const probed = await probeUnix(runPath(directory, host.socket));
  if (typeof probed === 'string') return undefined;
  probed.destroy();
  return host;
}

/** A reader sees the old text or the new one. Nothing in the folder has to survive a power loss. */
export function replaceFile(path: string, text: string): void {
  fs.writeFileSync(`${path}.new`, text, { mode: 0o600 });
  fs.renameSync(`${path}.new`, path);
}

/** A file that cannot be removed is stale, and so does no harm. */
export function removeFiles(...paths: readonly string[]): void {
  for (const path of paths) {
    try {
      fs.unlinkSync(path);
    } catch {
      continue;
    }
  }
}
