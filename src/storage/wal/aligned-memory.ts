/**
 * Memory that begins with a page, as direct I/O needs it: the system takes such bytes from where they are, without a copy in its cache. JavaScript
 * can't say where memory is to lie, but a WebAssembly memory always begins with a page.
 */

/** Node has it, and its types are only those of browsers. */
declare const WebAssembly: {
  readonly Memory: new (size: { readonly initial: number; readonly maximum: number }) => {
    readonly buffer: ArrayBuffer;
  };
};

const unitBytes = 64 * 1024;
/** Each takes some GiB of address space beside what it holds: so they are used again, by whoever needs as much. */
const spare: Buffer[] = [];
const spareMax = 4;

/** At least `bytes`, with whatever was in it before. */
export function takeMemory(bytes: number): Buffer {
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

/** Nothing of it may be in use any more. */
export function giveBackMemory(memory: Buffer): void {
  if (spare.length < spareMax) spare.push(memory);
}
