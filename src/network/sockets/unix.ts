/**
 * Unix sockets at paths of any length. Their only access control is the mode of their folder. On Windows,
 * `named-pipe.ts` stands in for them.
 *
 * Use a name once. A server removes its path when it closes, and a short path may lead to another folder by then.
 */
import fs from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { isWindows } from '../../base/platform.ts';
import { setTimeout } from '../../base/real-timers.ts';
import { dialPipe, listenPipe } from './named-pipe.ts';
import { sharedBufferReader, type OnBytes } from './read-in-place.ts';

type Probed = Socket | 'gone' | NodeJS.ErrnoException;

/** The limit on macOS. Linux allows 107. Node.js cuts a longer path without an error. */
const pathBytesMax = 103;

/** A pipe connects only when its listener runs. One that is not refused within this time has a listener that is busy. */
const pipeRefusesWithinMs = 250;

const goneCodes: readonly unknown[] = ['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'];

/** Listens before it returns. Undefined if it cannot, as on a file system without sockets. Connections start paused. */
export function listenUnix(path: string, onConnection: (socket: Socket) => void): Server | undefined {
  if (isWindows) return listenPipe(path, onConnection);
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, onConnection);
  // A failed accept, as when no descriptor is left, must not stop the server.
  server.on('error', () => undefined);
  // Without `exclusive`, a worker of `node:cluster` would have its primary hold the socket.
  withShortPath(path, (short) => server.listen({ path: short, exclusive: true }));
  return server.listening ? server : undefined;
}

/** `onBytes` must copy what it keeps: see read-in-place.ts. */
export function dialUnix(path: string, onBytes?: OnBytes): Socket {
  if (isWindows) return onBytes === undefined ? dialPipe(path) : dialPipe(path).on('data', onBytes);
  return withShortPath(path, (short) => connect({ path: short, onread: onBytes && sharedBufferReader(onBytes) }));
}

/**
 * Resolves with a connection, with `gone` if it is certain that nothing listens, or with an error. The kernel responds
 * for a frozen process, and closes the socket of a process or thread that has ended. Unlike a process id, this works
 * across containers.
 */
export async function probeUnix(path: string): Promise<Probed> {
  const probed = await probeOnce(path);
  // A listener that closes resets the connections in its queue. A second probe makes certain that it is gone.
  return probed instanceof Error && probed.code === 'ECONNRESET' ? probeOnce(path) : probed;
}

function probeOnce(path: string): Promise<Probed> {
  return new Promise((resolve) => {
    const socket = dialUnix(path);
    socket.on('connect', () => resolve(socket));
    if (isWindows) setTimeout(() => resolve(socket), pipeRefusesWithinMs).unref();
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(goneCodes.includes(error.code) ? 'gone' : error));
  });
}

/** `use` must make its system call before it returns. */
function withShortPath<Result>(path: string, use: (short: string) => Result): Result {
  if (Buffer.byteLength(path) <= pathBytesMax) return use(path);
  const { folder, release } = aliasOf(dirname(path));
  try {
    return use(join(folder, basename(path)));
  } finally {
    release();
  }
}

/** Without an alias, the path leads through a file, so the caller gets the system's error in the usual way. */
function aliasOf(folder: string): { readonly folder: string; readonly release: () => void } {
  try {
    if (fs.existsSync('/proc/self/fd')) {
      const descriptor = fs.openSync(folder, 'r');
      return { folder: `/proc/self/fd/${descriptor}`, release: () => fs.closeSync(descriptor) };
    }
    const parent = fs.mkdtempSync(join(tmpdir(), 'flt'));
    fs.symlinkSync(folder, join(parent, 'f'));
    return { folder: join(parent, 'f'), release: () => fs.rmSync(parent, { recursive: true }) };
  } catch {
    return { folder: '/dev/null', release: () => undefined };
  }
}
