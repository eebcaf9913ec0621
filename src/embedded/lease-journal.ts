/**
 * Records the leases that a store renews automatically, so that a host can end them as soon as the store is gone
 * (`lease-holders.ts`). The journal has a line `+ID` for each, and `-ID` once it is abandoned. A socket of the same name
 * shows that the store lives.
 *
 * Safety: the socket listens before the journal exists, and until the store closes. A lease that is missing from the
 * journal merely expires, so a journal that cannot be written is removed until it can.
 */
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import type { Server, Socket } from 'node:net';
import { clearTimeout, setTimeout } from '../base/real-timers.ts';
import type { KeptLeases } from '../client/leases/keeper.ts';
import { listenAt, removeFiles, replaceFile, runPath } from './rendezvous.ts';

/** The journal is rewritten when it has this many lines more than twice its live leases. Ending the others is harmless. */
const staleLinesMax = 256;

const hostCheckMs = 50;
const repairMs = 1000;

export class LeaseJournal implements KeptLeases {
  readonly #directory: string;
  readonly #onNoHost: () => void;
  readonly #hosts = new Set<Socket>();
  /** The leases that are neither abandoned nor known to have ended. */
  readonly #leases = new Set<string>();
  /** `path` has no extension. */
  #socket: { readonly path: string; readonly server: Server } | undefined;
  #file: number | undefined;
  #lines = 0;
  #hostTimer: NodeJS.Timeout | undefined;
  #repairTimer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /** Creates no file until the first lease. From then on, calls `onNoHost` repeatedly while no host is connected. */
  constructor(directory: string, onNoHost: () => void) {
    this.#directory = directory;
    this.#onNoHost = onNoHost;
  }

  /** Whether a host would find every lease of the store. */
  get isComplete(): boolean {
    return this.#file !== undefined || this.#leases.size === 0;
  }

  keep(id: string): void {
    if (this.#isClosed || this.#leases.has(id)) return;
    this.#leases.add(id);
    if (this.#file === undefined || this.#lines > 2 * this.#leases.size + staleLinesMax) this.#rewrite();
    else this.#append(`+${id}\n`, { isDurable: false });
  }

  abandon(id: string): void {
    // The application may count on this lease after a power loss.
    if (this.#leases.delete(id)) this.#append(`-${id}\n`, { isDurable: true });
  }

  ended(id: string): void {
    this.#leases.delete(id);
  }

  /** If the store could not revoke a lease, the journal stays, and a host ends that lease as after a crash. */
  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#hostTimer);
    clearTimeout(this.#repairTimer);
    if (this.#leases.size === 0) this.#remove();
    this.#closeFile();
    if (this.#socket === undefined) return;
    this.#socket.server.close();
    removeFiles(`${this.#socket.path}.sock`);
    for (const host of this.#hosts) host.destroy();
    this.#socket = undefined;
  }

  #append(line: string, { isDurable }: { readonly isDurable: boolean }): void {
    if (this.#file === undefined) return;
    try {
      fs.appendFileSync(this.#file, line);
      if (isDurable) fs.fdatasyncSync(this.#file);
      this.#lines += 1;
    } catch {
      this.#failed();
    }
  }

  #rewrite(): void {
    this.#closeFile();
    try {
      this.#socket ??= this.#listen();
      if (this.#socket === undefined) return this.#failed();
      const journal = `${this.#socket.path}.leases`;
      replaceFile(journal, Array.from(this.#leases, (id) => `+${id}\n`).join(''));
      this.#file = fs.openSync(journal, 'a');
      this.#lines = this.#leases.size;
      this.#checkHostSoon();
    } catch {
      this.#failed();
    }
  }

  #failed(): void {
    this.#remove();
    this.#closeFile();
    clearTimeout(this.#repairTimer);
    if (this.#leases.size > 0) this.#repairTimer = setTimeout(() => this.#rewrite(), repairMs).unref();
  }

  #remove(): void {
    if (this.#socket !== undefined) removeFiles(`${this.#socket.path}.leases`, `${this.#socket.path}.leases.new`);
  }

  #closeFile(): void {
    if (this.#file !== undefined) fs.closeSync(this.#file);
    this.#file = undefined;
  }

  #listen(): { readonly path: string; readonly server: Server } | undefined {
    const path = runPath(this.#directory, randomBytes(8).toString('hex'));
    const server = listenAt(`${path}.sock`, (host) => this.#accept(host))?.unref();
    return server && { path, server };
  }

  #accept(host: Socket): void {
    this.#hosts.add(host);
    const drop = (): void => void host.destroy();
    host.on('error', drop).on('end', drop).unref().resume();
    host.on('close', () => {
      this.#hosts.delete(host);
      this.#checkHostSoon();
    });
  }

  #checkHostSoon(): void {
    clearTimeout(this.#hostTimer);
    if (this.#isClosed) return;
    this.#hostTimer = setTimeout(() => {
      if (this.#hosts.size > 0) return;
      this.#onNoHost();
      this.#checkHostSoon();
    }, hostCheckMs).unref();
  }
}

/** The leases in the text of a journal. A line that a crash cut short is ignored. */
export function leasesIn(text: string): Set<string> {
  const ids = new Set<string>();
  for (const line of text.split('\n').slice(0, -1)) {
    if (line.startsWith('+')) ids.add(line.slice(1));
    else ids.delete(line.slice(1));
  }
  return ids;
}
