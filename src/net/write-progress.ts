import type { Socket } from 'node:net';

/** Undocumented fields of a socket. Node's own socket timeout uses `writeQueueSize` in the same way. */
interface PrivateFields {
  readonly _handle?: { readonly bytesWritten?: unknown; readonly writeQueueSize?: unknown } | null;
}

/**
 * How many of the bytes written to the socket the operating system has accepted. The native handle also counts partial
 * writes. The public API counts only completed ones, so in the fallback one large write that is read slowly shows no
 * progress until it ends.
 */
export function bytesFlushed(socket: Socket): number {
  const { bytesWritten, writeQueueSize } = (socket as PrivateFields)._handle ?? {};
  if (typeof bytesWritten === 'number' && typeof writeQueueSize === 'number') return bytesWritten - writeQueueSize;
  return socket.bytesWritten - socket.writableLength;
}
