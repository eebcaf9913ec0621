import type { Socket } from 'node:net';

/** Undocumented fields of a TLS socket: its native handle, and the TCP handle below that. */
interface ReadProgressInternals {
  readonly _handle?: { readonly _parent?: { readonly bytesRead?: unknown } } | null;
}

/**
 * How many bytes a TLS socket has received before decryption. It delivers only whole records of up to 16 KiB, so this
 * shows progress earlier. Always 0 for a plaintext socket, and if Node's internals do not look as expected.
 */
export function encryptedBytesRead(socket: Socket): number {
  const bytesRead = (socket as ReadProgressInternals)._handle?._parent?.bytesRead;
  return typeof bytesRead === 'number' ? bytesRead : 0;
}
