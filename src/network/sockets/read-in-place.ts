/**
 * Lets all sockets read into one shared buffer. By default, Node allocates 64 KiB for each read, shrinks it and wraps
 * it in a Buffer, which takes 4 of the 20 µs of CPU time that a minimal server spends on a small request.
 *
 * The next read on any socket overwrites the buffer, so a receiver must copy what it keeps before it returns.
 */
import { Server, Socket, type OnReadOpts, type SocketConstructorOpts } from 'node:net';

export type OnBytes = (bytes: Buffer) => void;

/** The most that Node reads at once. */
const shared = Buffer.allocUnsafeSlow(64 * 1024);

/** The `onread` option for a socket that reads into the shared buffer. */
export function sharedBufferReader(onBytes: OnBytes): OnReadOpts {
  const callback = (length: number): boolean => {
    onBytes(shared.subarray(0, length));
    return true;
  };
  return { buffer: shared, callback };
}

/**
 * Starts reading an accepted socket. The caller must use the returned socket instead of `accepted` from now on.
 * `onBytes` is also its 'data' listener, which receives the bytes if the socket does not read in place.
 */
export function readInPlace(accepted: Socket, onBytes: OnBytes): Socket {
  return (moveHandle(accepted, onBytes) ?? accepted).on('data', onBytes);
}

/** Undocumented fields of a socket: its native handle, and the server that counts it as open. */
interface ReadBufferInternals {
  _handle?: { readonly useUserBuffer?: unknown } | null;
  _server?: unknown;
  server?: unknown;
}

/**
 * Node has no `onread` option for accepted sockets, so this moves the native handle into a new socket that has one.
 * Returns undefined, leaving `accepted` as it was, unless Node's internals look as expected.
 */
function moveHandle(accepted: Socket & ReadBufferInternals, onBytes: OnBytes): Socket | undefined {
  // A TLS socket keeps its session in the socket object, so its handle cannot move.
  if ('encrypted' in accepted) return undefined;
  // Its first bytes were read to tell it from TLS, and wait in the socket object.
  if (accepted.readableLength > 0) return undefined;
  const { _handle: handle, _server: server } = accepted;
  if (typeof handle?.useUserBuffer !== 'function' || !(server instanceof Server)) return undefined;
  const options = { handle, allowHalfOpen: accepted.allowHalfOpen, onread: sharedBufferReader(onBytes) };
  const socket: Socket & ReadBufferInternals = new Socket(options as SocketConstructorOpts);
  // The `handle` option is documented only for a `BoundSocket`. A socket that ignored it holds no resources.
  if (socket._handle !== handle) return undefined;
  socket._server = server;
  socket.server = server;
  accepted._handle = null;
  return socket;
}
