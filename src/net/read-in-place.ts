/**
 * Sockets that read into one piece of memory for all of them. By itself Node takes 64 KiB for each read, gives back what was not filled, and wraps
 * the rest for JavaScript and its garbage collector: measured, 4 of the 20 us of processor time that a small request costs a server that does
 * nothing else.
 *
 * What is read is overwritten by the next read of any socket: whoever keeps something of it copies that before it returns.
 */
import { Socket, type OnReadOpts } from 'node:net';

export type OnBytes = (bytes: Buffer) => void;

/** As much as Node reads at once. */
const shared = Buffer.allocUnsafeSlow(64 * 1024);

/** What sockets have beside what is documented: the system's socket, and the server that counts them as open. */
interface Inner {
  _handle?: object | null;
  _server?: unknown;
  server?: unknown;
}

/**
 * The socket that takes the place of one that a server has accepted, which is of no use any more.
 *
 * Node has no such option for these. So the system's socket is taken out of its object and put into a new one, by fields that have been the same
 * since Node 12, and are not documented. Where they are not found the socket is read as ever.
 */
export function readInPlace(accepted: Socket, onBytes: OnBytes): Socket {
  const inner = accepted as Inner;
  const { _handle: handle, _server: server } = inner;
  if (handle === undefined || handle === null || server === undefined) return accepted.on('data', onBytes);
  const options = { handle, allowHalfOpen: accepted.allowHalfOpen, onread: sharedBufferReader(onBytes) };
  const socket: Inner & Socket = new Socket(options);
  socket._server = server;
  socket.server = server;
  inner._handle = null;
  // Nobody listens for 'data', and without that 'end' waits to be asked for.
  return socket.resume();
}

/** The `onread` option for a socket that reads into the shared buffer. */
export function sharedBufferReader(onBytes: OnBytes): OnReadOpts {
  const callback = (length: number): boolean => {
    onBytes(shared.subarray(0, length));
    return true;
  };
  return { buffer: shared, callback };
}
