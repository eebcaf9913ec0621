/**
 * A feature that older nodes cannot process belongs to a level, and stays disabled until the cluster has activated that
 * level (`cluster/features/`).
 *
 * Safety: check the active level before proposing a command, never when applying one. Replicas learn the level at
 * different times, so their states would diverge.
 */

/** The first level. A directory that names no active level has this one. */
export const baseLevel = 1;

/**
 * A node activates this level as it opens its directory. It needs no promise from its peers, because every version that
 * may connect to it supports the level. Only a command with `--data` runs below it, so that the application can still
 * open its store afterwards.
 */
export const floorLevel = 6;

/** The level of the first embedded stores. No code checks for a feature up to it, so nothing may run below it. */
export const lowestServedLevel = 3;

/** The highest level that this build supports. */
export const supportedLevel = 6;

/**
 * The level that enables each feature. Levels up to 6 are released and closed: their entries never change, and a new
 * feature needs a higher level.
 */
export const featureLevels = {
  increment: 2,
  restore: 2,
  touch: 2,
  sessions: 2,
  keepTtl: 2,
  auth: 2,
  taggedWatch: 2,
  leases: 2,
  crossPartition: 2,
  replicas: 2,
  locks: 2,
  backupRole: 3,
  tokenRotation: 3,
  revocationList: 3,
  roleRate: 3,
  certificateRevocation: 3,
  rangeComparisons: 3,
  twoRoundCommit: 3,
  lockFreeReads: 3,
  keepLease: 3,
  incrementKeepLease: 4,
  splits: 5,
  splitCancel: 6,
  limitFactor: 6,
} as const satisfies Record<string, number>;

/** Why a request that needs the level `required` is refused with `feature_not_enabled`, or undefined if it is not. */
export function levelRefusal(required: number, activeLevel: number): string | undefined {
  if (required <= activeLevel) return undefined;
  return (
    `This request needs feature level ${required}, but the store is at level ${activeLevel}, and a command with ` +
    '--data does not raise it. A program that opens the store with this version does, after which versions before 0.5 ' +
    'refuse the store.'
  );
}
