/** The public types of `flotilla/backup`. */
import type { RestoreOptions } from '../client/connect.ts';

export interface FollowOptions {
  /** The interval between points, from 100 ms to 1 hour: a duration such as `'1s'`, or seconds. Default: 10 s. */
  readonly every?: string | number;
  /** How far back points are kept, such as `'30d'`. Default: 7 days. */
  readonly keep?: string;
  /** Includes the roles and the hashes of the tokens. Default: true. */
  readonly credentials?: boolean;
  /** See `BackupOptions`. */
  readonly maxPauseMs?: number;
  /** The time limit of `close()`, from 1 s to a day. Default: 10 s. */
  readonly closeTimeoutMs?: number;
  /** An exception that it throws goes to `onError`. */
  readonly onStored?: (file: StoredFile) => void;
  /** Receives each failure, a repeated one once a minute. Default: a process warning. */
  readonly onError?: (error: Error) => void;
}

export interface StoredFile {
  readonly kind: 'base' | 'increment';
  readonly time: Date;
  /** For an increment, those that were put or deleted. */
  readonly keys: number;
  /** Its compressed size. */
  readonly bytes: number;
  readonly path: string;
}

export interface BackupFollower {
  /** The newest point that this backup has stored, and that can be restored. Monitor its age. */
  readonly newestPoint: Date | undefined;
  /**
   * Stores a point now, which has every write that was acknowledged before the call. Rejects if that fails.
   *
   * @example
   * ```ts
   * import { followBackup } from 'flotilla/backup';
   *
   * const backup = followBackup(store, './backups');
   * await store.set('person/7', 'Ada');
   * const at = await backup.flush(); // `restoreArchive` with this `at` restores the write.
   * await backup.close();
   * ```
   */
  flush(): Promise<Date>;
  /**
   * Stores a last point, finishes a base or deletion that is due, and stops, all within `closeTimeoutMs`. Resolves with
   * whether that point can be restored, and never rejects.
   *
   * @example
   * ```ts
   * import { followBackup } from 'flotilla/backup';
   *
   * const backup = followBackup(store, './backups', { closeTimeoutMs: 60_000 });
   * await store.set('person/7', 'Ada');
   * // It does not reject if the last point is missing, so check the result.
   * console.log(await backup.close()); // => true
   * ```
   */
  close(): Promise<boolean>;
}

/** `timeoutMs` and `signal` apply from the moment that the files have been combined. */
export interface RestoreArchiveOptions extends RestoreOptions {
  /** A date, ISO 8601 with a zone, or such as `'10m ago'`. Default: the newest point. */
  readonly at?: Date | string;
  /** Needed if the archive holds several clusters. */
  readonly clusterId?: string;
}

export interface BackupDescription {
  readonly kind: 'base' | 'increment';
  readonly clusterId: string;
  readonly createdAt: Date;
  /** For `store.backup({ since })`. Undefined if the backup is of a release without increments. */
  readonly position: string | undefined;
  /** For an increment, those that were put or deleted. */
  readonly keys: number;
}
