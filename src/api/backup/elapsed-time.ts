/**
 * A backup holds the TTL that each key had left when it was taken. Unless the user pauses the TTLs, the time since then
 * counts against them, so that a restore does not revive a session or a rate limit that has ended.
 */

export interface BackupAge {
  /** The header's `createdAt`, in ms since 1970. */
  readonly createdAtMs: number;
  readonly nowMs: number;
}

/** The clocks of two machines may differ by this much without either being set wrongly. */
const clockSkewMsMax = 60_000;

/** What remains of a record's TTL, in whole ms. The key has expired if that is 0. A TTL never grows. */
export function remainingTtlMs(ttlMs: number, { createdAtMs, nowMs }: BackupAge): number {
  const elapsedMs = Math.max(0, Math.floor(nowMs - createdAtMs));
  return Math.max(0, ttlMs - elapsedMs);
}

/** Says why the elapsed time is unknown, if the backup seems to be from the future. It matters only to keys with a TTL. */
export function clockProblem({ createdAtMs, nowMs }: BackupAge): string | undefined {
  if (createdAtMs - nowMs <= clockSkewMsMax) return undefined;
  const createdAt = new Date(createdAtMs).toISOString();
  const now = new Date(nowMs).toISOString();
  return (
    `The backup was taken at ${createdAt}, but the clock here shows ${now}, so it is unknown which keys have expired. ` +
    'Correct the clock, or pass --pause-ttls to give each key the TTL that it had left.'
  );
}
