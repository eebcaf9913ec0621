/**
 * Lets a host that closes choose a successor, and serve until that one has loaded its code. Each guest keeps a
 * connection to the host's second socket, on which they exchange lines:
 *
 *     guest               opened MS   when it was opened, by the wall clock
 *     host                prepare     to the newest guest, which is likely to stay longest
 *     guest               preparing   it has started a thread. It disconnects if it cannot.
 *     the guest's thread  loaded      on a connection of its own, which the host closes after releasing the lock
 *
 * Safety: the successor contends for the lock like any other store. If a step fails, the result is an ordinary takeover.
 */
import type { Server, Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { sleep } from '../base/real-timers.ts';
import { dialUnix } from '../network/sockets/unix.ts';
import { listenAt, removeFiles, sidePath } from './rendezvous.ts';

/** A guest that is frozen, or whose event loop is blocked, is passed over after this time. */
const acceptTimeoutMs = 1000;
/** The longest time that a host delays its close to find a successor. */
const searchTimeoutMs = 5000;
const pollMs = 5;

interface Guest {
  readonly socket: Socket;
  openedAtMs: number | undefined;
  isPreparing: boolean;
}

/** The host's side. */
export class Guests {
  readonly #path: string;
  readonly #server: Server | undefined;
  readonly #guests = new Set<Guest>();
  #hasSuccessor = false;

  constructor(directory: string, hostSocket: string) {
    this.#path = sidePath(directory, hostSocket, 'guests');
    this.#server = listenAt(this.#path, (socket) => this.#accept(socket));
  }

  /** Resolves once a successor is loaded, or none can be found. */
  async findSuccessor(): Promise<void> {
    const deadlineMs = performance.now() + searchTimeoutMs;
    while (!this.#hasSuccessor && performance.now() < deadlineMs) {
      const guest = this.#newest();
      if (guest === undefined) return;
      await this.#offer(guest, deadlineMs);
    }
  }

  /** Call it once the lock is released, because the successor then contends. */
  close(): void {
    this.#server?.close();
    removeFiles(this.#path);
    for (const { socket } of this.#guests) socket.destroy();
  }

  #newest(): Guest | undefined {
    const candidates = [...this.#guests].filter(({ socket, openedAtMs }) => openedAtMs && !socket.destroyed);
    return candidates.sort((one, other) => Number(other.openedAtMs) - Number(one.openedAtMs))[0];
  }

  async #offer(guest: Guest, deadlineMs: number): Promise<void> {
    const acceptByMs = Math.min(deadlineMs, performance.now() + acceptTimeoutMs);
    guest.socket.write('prepare\n');
    while (!this.#hasSuccessor && !guest.socket.destroyed) {
      if (performance.now() > (guest.isPreparing ? deadlineMs : acceptByMs)) guest.socket.destroy();
      else await sleep(pollMs);
    }
  }

  #accept(socket: Socket): void {
    const guest: Guest = { socket, openedAtMs: undefined, isPreparing: false };
    this.#guests.add(guest);
    socket.on('close', () => this.#guests.delete(guest));
    readLines(socket, (line) => {
      if (line.startsWith('opened ')) guest.openedAtMs = Number(line.slice('opened '.length));
      else if (line === 'preparing') guest.isPreparing = true;
      else if (line === 'loaded') this.#hasSuccessor = true;
    });
  }
}

interface Candidate {
  readonly hostSocket: string;
  readonly openedAtMs: number;
  /** Contends for the directory, and resolves when that is decided. */
  readonly succeed: () => Promise<void>;
}

/** The guest's side. The connection does not keep the process alive. */
export function offerToSucceed(directory: string, { hostSocket, openedAtMs, succeed }: Candidate): Socket {
  const socket = dialUnix(sidePath(directory, hostSocket, 'guests')).unref();
  readLines(socket, (line) => {
    if (line !== 'prepare') return;
    socket.write('preparing\n');
    void succeed().then(() => socket.destroy());
  });
  socket.write(`opened ${openedAtMs}\n`);
  return socket;
}

/** The side of the successor's thread. Resolves when the host has released the directory, or is gone. */
export function awaitHandover(directory: string, hostSocket: string): Promise<void> {
  const socket = dialUnix(sidePath(directory, hostSocket, 'guests'));
  readLines(socket, () => undefined);
  socket.write('loaded\n');
  return new Promise((resolve) => socket.on('close', () => resolve()));
}

/** Also destroys the socket when it fails or ends. */
function readLines(socket: Socket, onLine: (line: string) => void): void {
  let partial = '';
  socket.on('data', (bytes: Buffer) => {
    const lines = (partial + bytes.toString('latin1')).split('\n');
    partial = lines.pop() ?? '';
    for (const line of lines) onLine(line);
  });
  const destroy = (): void => void socket.destroy();
  socket.on('error', destroy).on('end', destroy).resume();
}
