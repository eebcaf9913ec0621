/** The socket on which a host serves other stores and commands. Only the holder of the directory's lock creates one. */
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import type { Server, Socket } from 'node:net';
import { listenUnix } from '../network/sockets/unix.ts';
import { hostName, removeFiles, replaceFile, runPath, wantedName, type Host } from './rendezvous.ts';

export class HostSocket {
  readonly #directory: string;
  readonly #host: Host;
  readonly #waiting: Socket[] = [];
  #accept = (socket: Socket): void => void this.#waiting.push(socket.on('error', () => socket.destroy()));
  #server: Server | undefined;

  /** Listens before the node starts, so that other stores wait for this one instead of contending. Never throws. */
  constructor(directory: string, { isTool }: { readonly isTool: boolean }) {
    this.#directory = directory;
    this.#host = { pid: process.pid, socket: `host-${randomBytes(6).toString('hex')}.sock`, isTool, isReady: false };
    try {
      const folder = runPath(directory);
      fs.mkdirSync(folder, { recursive: true, mode: 0o700 });
      // Safety: this mode is all that keeps other users out, and a copy or `chmod -R` may have widened it.
      fs.chmodSync(folder, 0o700);
      const stale = fs.readdirSync(folder).filter((name) => name.startsWith('host') || name === wantedName);
      removeFiles(...stale.map((name) => runPath(directory, name)));
      this.#server = listenUnix(runPath(directory, this.#host.socket), (socket) => this.#accept(socket));
      this.#announce(this.#host);
    } catch {
      this.close();
    }
  }

  /** False on a file system without sockets. A store that is not shared works there all the same. */
  get isListening(): boolean {
    return this.#server !== undefined;
  }

  serve(accept: (socket: Socket) => void): void {
    this.#accept = accept;
    for (const socket of this.#waiting.splice(0)) if (!socket.destroyed) accept(socket);
    this.#announce({ ...this.#host, isReady: true });
  }

  /** Call it before the lock is released. The record stays, because the path may lead to another directory by now. */
  close(): void {
    this.#server?.close();
    this.#server = undefined;
    removeFiles(runPath(this.#directory, this.#host.socket));
  }

  #announce(host: Host): void {
    if (this.isListening) replaceFile(runPath(this.#directory, hostName), JSON.stringify(host));
  }
}
