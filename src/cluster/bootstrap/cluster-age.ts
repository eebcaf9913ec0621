/**
 * A cluster id ends with the time of the bootstrap, so every member knows the age of its cluster without a record. The id
 * of a cluster that was bootstrapped before 0.9 is random throughout.
 *
 * ```
 * 15 random hex digits | marker, 6 digits | wall time in ms since 1970, 11 digits
 * ```
 *
 * The random digits come first, because cursors and marks carry only the first eight.
 */

const randomDigits = 15;
const marker = 'f10711';
const timeDigits = 11;

/** `randomId` has 32 hex digits, and so has the result. */
export function datedClusterId(randomId: string, wallMs: number): string {
  const time = Math.min(Math.max(0, Math.floor(wallMs)), 16 ** timeDigits - 1);
  return randomId.slice(0, randomDigits) + marker + time.toString(16).padStart(timeDigits, '0');
}

/** By the clocks that bootstrapped them. An undated cluster is older than any dated one, and younger than none. */
export function isOlderCluster({ other, own }: { readonly other: string; readonly own: string }): boolean {
  return bootstrapTimeOf(other) < bootstrapTimeOf(own);
}

function bootstrapTimeOf(clusterId: string): number {
  const isDated = clusterId.startsWith(marker, randomDigits);
  return isDated ? Number.parseInt(clusterId.slice(-timeDigits), 16) : -Infinity;
}
