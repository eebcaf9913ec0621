import type { Socket } from 'node:net';

/** Undocumented fields of a socket. Node's own socket timeout uses `writeQueueSize` in the same way. */
interface WriteProgressInternals {
  readonly _handle?: Handle | null;
}

interface Handle {
  readonly bytesWritten?: unknown;
  readonly writeQueueSize?: unknown;
  /** The TCP handle below a TLS handle, which itself counts only completed writes. */
  readonly _parent?: Handle;
}

/**
 * How many of the bytes written to the socket the operating system has accepted. The native handle also counts partial
 * writes. The public API counts only completed ones, so in the fallback one large write that is read slowly shows no
 * progress until it ends.
 */
export function bytesFlushed(socket: Socket): number {
  const handle = (socket as WriteProgressInternals)._handle;
  const { bytesWritten, writeQueueSize } = handle?._parent ?? handle ?? {};
  if (typeof bytesWritten === 'number' && typeof writeQueueSize === 'number') return bytesWritten - writeQueueSize;
  return socket.bytesWritten - socket.writableLength;
}
