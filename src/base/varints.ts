/** LEB128: seven bits per byte, lowest first. The high bit marks that more bytes follow. */

export function pushVarint(bytes: number[], number: number): void {
  let rest = number;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80);
  bytes.push(rest);
}

/** Undefined if the last varint is truncated, or one is not a safe integer. */
export function readVarints(bytes: Uint8Array): readonly number[] | undefined {
  const numbers: number[] = [];
  let [number, scale] = [0, 1];
  for (const byte of bytes) {
    number += (byte & 0x7f) * scale;
    scale *= 0x80;
    if (number > Number.MAX_SAFE_INTEGER || scale > 2 ** 56) return undefined;
    if (byte >= 0x80) continue;
    numbers.push(number);
    [number, scale] = [0, 1];
  }
  return scale === 1 ? numbers : undefined;
}
