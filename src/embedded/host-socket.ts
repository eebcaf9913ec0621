/** The socket on which a host serves other stores and commands. Only the holder of the directory's lock creates one. */
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import type { Server, Socket } from 'node:net';
import { giveToOwner } from '../storage/directory/ownership.ts';
import { Guests } from './handover.ts';
import type { ThreadData } from './messages.ts';
import {
  hostName,
  listenAt,
  processIdentity,
  removeFiles,
  replaceFile,
  runPath,
  wantedName,
  type Host,
} from './rendezvous.ts';

export class HostSocket {
  /** Why it does not listen, if the system has said so. */
  readonly problem: unknown;
  readonly #directory: string;
  readonly #host: Host;
  readonly #waiting: Socket[] = [];
  #accept = (socket: Socket): void => void this.#waiting.push(socket.on('error', () => socket.destroy()));
  #server: Server | undefined;
  #guests: Guests | undefined;

  /** Listens before the node starts, so that other stores wait for this one instead of contending. Never throws. */
  constructor(directory: string, { role, isStandIn }: ThreadData) {
    this.#directory = directory;
    // A new name, because a host that is still closing would otherwise remove its successor's socket.
    const name = `host-${randomBytes(6).toString('hex')}`;
    this.#host = {
      pid: process.pid,
      socket: `${name}.sock`,
      isTool: role === 'tool',
      exclusiveTo: role === 'exclusive' ? processIdentity : undefined,
      isStandIn,
      isReady: false,
      isSupported: true,
    };
    try {
      const folder = runPath(directory);
      fs.mkdirSync(folder, { recursive: true, mode: 0o700 });
      // Safety: this mode is all that keeps other users out, and a copy or `chmod -R` may have widened it.
      if ((fs.statSync(folder).mode & 0o777) !== 0o700) fs.chmodSync(folder, 0o700);
      giveToOwner(folder);
      const stale = fs.readdirSync(folder).filter((one) => one.startsWith('host-') || one === wantedName);
      removeFiles(runPath(directory, `${hostName}.new`));
      this.#server = listenAt(runPath(directory, this.#host.socket), (socket) => this.#accept(socket));
      this.#guests = new Guests(directory, this.#host.socket);
      this.#announce(this.#host);
      // Only now, because one of them is the turn for which the other stores wait.
      removeFiles(...stale.map((one) => runPath(directory, one)));
    } catch (error) {
      this.problem = error;
      this.close();
    }
  }

  /** False on a file system without sockets. A store that is not shared works there all the same. */
  get isListening(): boolean {
    return this.#server !== undefined;
  }

  serve(accept: (socket: Socket) => unknown): void {
    this.#accept = (socket) => {
      accept(socket);
      // Connections start paused. On Node.js the server has taken the handle, but on Bun it reads this socket.
      socket.resume();
    };
    for (const socket of this.#waiting.splice(0)) if (!socket.destroyed) this.#accept(socket);
    this.#announce({ ...this.#host, isReady: true });
  }

  /** Whether another store has made a call lately, and so still has a connection. */
  hasCallers(): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#server === undefined) resolve(false);
      else this.#server.getConnections((_error, count) => resolve(count > 0));
    });
  }

  async findSuccessor(): Promise<void> {
    await this.#guests?.findSuccessor();
  }

  /** Call it before the lock is released. The record stays, because the path may lead to another directory by now. */
  stopListening(): void {
    this.#server?.close();
    this.#server = undefined;
    removeFiles(runPath(this.#directory, this.#host.socket));
  }

  /** Tells the successor to contend. */
  close(): void {
    this.stopListening();
    this.#guests?.close();
    this.#guests = undefined;
  }

  #announce(host: Host): void {
    if (this.isListening) replaceFile(runPath(this.#directory, hostName), JSON.stringify(host));
  }
}
