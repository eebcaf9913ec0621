/** Page-aligned buffers for direct I/O. JavaScript cannot request alignment, but WebAssembly memory always has it. */

/** Node has this global, but only the browser type definitions declare it. */
declare const WebAssembly: {
  readonly Memory: new (size: { readonly initial: number; readonly maximum: number }) => {
    readonly buffer: ArrayBuffer;
  };
};

const unitBytes = 64 * 1024;
/** A pool, because each WebAssembly memory reserves several GiB of address space. */
const spare: Buffer[] = [];
const spareMax = 4;

/** Returns at least `bytes` bytes, which may hold old content. */
export function acquireAlignedMemory(bytes: number): Buffer {
  const units = Math.ceil(bytes / unitBytes);
  const at = spare.findIndex(({ length }) => length === units * unitBytes);
  if (at !== -1) return spare.splice(at, 1)[0] as Buffer;
  try {
    return Buffer.from(new WebAssembly.Memory({ initial: units, maximum: units }).buffer);
  } catch (error) {
    throw new Error('cannot allocate a log buffer: raise the address space limit (ulimit -v, LimitAS)', {
      cause: error,
    });
  }
}

/** The caller must no longer use any view of `memory`. */
export function releaseAlignedMemory(memory: Buffer): void {
  if (spare.length < spareMax) spare.push(memory);
}
