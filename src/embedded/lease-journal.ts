/**
 * Records the leases that a store renews automatically, so that a host can end them as soon as the store is gone
 * (`lease-holders.ts`). The journal has a line `+ID` for each, and `-ID` once it is abandoned. A socket of the same name
 * shows that the store lives.
 *
 * Safety: the socket listens before the journal exists, and until it is removed. A lease that is missing from the
 * journal merely expires, so the journal is removed if it cannot be written.
 */
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import type { Server, Socket } from 'node:net';
import { clearTimeout, setTimeout } from '../base/real-timers.ts';
import type { KeptLeases } from '../client/leases/keeper.ts';
import { listenUnix } from '../network/sockets/unix.ts';
import { removeFiles, replaceFile, runPath } from './rendezvous.ts';

/** The journal is rewritten when it has this many lines more than twice its live leases. Ending the others is harmless. */
const staleLinesMax = 256;

const hostCheckMs = 50;

export class LeaseJournal implements KeptLeases {
  /** Without an extension. */
  readonly #path: string;
  readonly #onNoHost: () => void;
  readonly #hosts = new Set<Socket>();
  #listed = new Set<string>();
  #lines = 0;
  #server: Server | undefined;
  #file: number | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /** Creates no file until the first lease. From then on, calls `onNoHost` repeatedly while no host is connected. */
  constructor(directory: string, onNoHost: () => void) {
    this.#path = runPath(directory, randomBytes(8).toString('hex'));
    this.#onNoHost = onNoHost;
  }

  keep(id: string, all: ReadonlySet<{ readonly id: string }>): void {
    if (this.#isClosed || this.#listed.has(id)) return;
    try {
      if (this.#file === undefined || this.#lines > 2 * all.size + staleLinesMax) return this.#rewrite(all);
      this.#append(this.#file, `+${id}\n`);
      this.#listed.add(id);
    } catch {
      this.close();
    }
  }

  abandon(id: string): void {
    if (this.#file === undefined || !this.#listed.delete(id)) return;
    try {
      this.#append(this.#file, `-${id}\n`);
      // The application may count on this lease after a power loss.
      fs.fdatasyncSync(this.#file);
    } catch {
      this.close();
    }
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    if (this.#server === undefined) return;
    removeFiles(`${this.#path}.leases`, `${this.#path}.sock`);
    if (this.#file !== undefined) fs.closeSync(this.#file);
    this.#server.close();
    for (const host of this.#hosts) host.destroy();
    this.#file = this.#server = undefined;
  }

  #append(file: number, line: string): void {
    fs.appendFileSync(file, line);
    this.#lines += 1;
  }

  #rewrite(all: ReadonlySet<{ readonly id: string }>): void {
    this.#server ??= listenUnix(`${this.#path}.sock`, (host) => this.#accept(host))?.unref();
    if (this.#server === undefined) return this.close();
    this.#checkHostSoon();
    const ids = Array.from(all, ({ id }) => id);
    replaceFile(`${this.#path}.leases`, ids.map((id) => `+${id}\n`).join(''));
    const replaced = this.#file;
    this.#file = fs.openSync(`${this.#path}.leases`, 'a');
    if (replaced !== undefined) fs.closeSync(replaced);
    this.#listed = new Set(ids);
    this.#lines = ids.length;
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
    clearTimeout(this.#timer);
    if (this.#isClosed) return;
    this.#timer = setTimeout(() => {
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
