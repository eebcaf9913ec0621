/**
 * The private folder through which the stores of one directory find each other:
 *
 *     embedded/run/host.json            names the host, which holds the directory's lock
 *     embedded/run/host-ID.sock         its HTTP socket
 *     embedded/run/host-ID-guests.sock  see `handover.ts`
 *     embedded/run/host-ID-turnN.sock   see `host-turn.ts`
 *     embedded/run/wanted               asks a command or stand-in that is the host to make way for an application
 *     embedded/run/ID.{leases,sock}     see `lease-journal.ts`
 *
 * Nothing here lets a store write. Only the lock does, so a stale or missing file costs a retry at most.
 */
import fs from 'node:fs';
import type { Server, Socket } from 'node:net';
import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { retryWhileInUse } from '../base/platform.ts';
import { listenUnix, probeUnix } from '../network/sockets/unix.ts';
import { giveToOwner } from '../storage/directory/ownership.ts';

export interface Host {
  readonly pid: number;
  /** The name of its socket. */
  readonly socket: string;
  /** It is a `flotilla` command, and not an application. */
  readonly isTool: boolean;
  /** Its `processIdentity`, if it was opened without `shared`. */
  readonly exclusiveTo?: string | undefined;
  /** See `ThreadData`. */
  readonly isStandIn?: boolean | undefined;
  /** Until then, its socket accepts connections but does not read them. */
  readonly isReady: boolean;
  /** Absent before version 0.9. A store refuses such a host, whose defaults differ. */
  readonly isSupported?: true;
}

/** The same in all threads. The process id alone may be that of a process in another container too. */
export const processIdentity = `${process.pid}-${performance.timeOrigin}`;

export const guardName = 'embedded';
export const runName = 'run';
export const hostName = 'host.json';
export const wantedName = 'wanted';

export function runPath(directory: string, name = ''): string {
  return join(directory, guardName, runName, name);
}

/** The path of another socket that belongs to the host with this one. The next host removes it. */
export function sidePath(directory: string, hostSocket: string, purpose: string): string {
  return runPath(directory, hostSocket.replace('.sock', `-${purpose}.sock`));
}

/** The last host, which may be gone. Throws if it cannot tell, as when the process has no descriptor left. */
export function readHost(directory: string): Host | undefined {
  try {
    const text = retryWhileInUse(() => fs.readFileSync(runPath(directory, hostName), 'utf8'));
    const host = JSON.parse(text) as Host | null;
    return host !== null && /^host-\w+\.sock$/.test(host.socket) ? host : undefined;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // A power loss may leave the file empty.
    if (error instanceof SyntaxError || code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    throw error;
  }
}

/** The host, if its socket listens. That of a frozen host does. Rejects if it cannot tell. */
export async function livingHost(directory: string): Promise<Host | undefined> {
  const host = readHost(directory);
  return host !== undefined && (await isListening(runPath(directory, host.socket))) ? host : undefined;
}

/** Rejects if it cannot tell. */
export async function isListening(path: string): Promise<boolean> {
  const probed = await probeUnix(path);
  if (probed === 'gone') return false;
  // The listener's queue is full.
  if (probed instanceof Error && probed.code !== 'EAGAIN') throw probed;
  if (!(probed instanceof Error)) probed.destroy();
  return true;
}

/** Like `listenUnix`. The directory's owner can connect even if this process is root's. */
export function listenAt(path: string, onConnection: (socket: Socket) => void): Server | undefined {
  const server = listenUnix(path, onConnection);
  giveToOwner(path);
  return server;
}

/** A reader sees the old text or the new one. Nothing in the folder has to survive a power loss. */
export function replaceFile(path: string, text: string): void {
  fs.writeFileSync(`${path}.new`, text, { mode: 0o600 });
  giveToOwner(`${path}.new`);
  retryWhileInUse(() => fs.renameSync(`${path}.new`, path));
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
