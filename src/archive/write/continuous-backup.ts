/** Runs the rounds of a continuous backup at its interval, and retries after failures. The store never waits for it. */
import type { Clock } from '../../base/clock.ts';
import { asError } from '../../base/errors.ts';
import { clearInterval, setInterval } from '../../base/real-timers.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { refusal } from '../../libraries/common/errors.ts';
import { ArchiveError } from '../archive-error.ts';
import { ArchiveFolder } from '../archive-folder.ts';
import type { BackupFollower, StoredFile } from '../options.ts';
import { systemPorts, type ArchivePorts } from '../ports.ts';
import type { FileStore } from '../stores/file-store.ts';
import { asClusterFolder } from '../stores/open-store.ts';
import { ArchiveWriter } from './archive-writer.ts';
import { BackupDownloader, type DownloadSettings } from './downloader.ts';

export interface ContinuousBackupOptions extends DownloadSettings {
  readonly location: string;
  readonly keepMs: number;
  readonly closeTimeoutMs?: number | undefined;
  readonly onStored: (file: StoredFile) => void;
  /** Points continue beside some errors, such as a refused deletion. */
  readonly onError: (error: Error, effect: { readonly hasFailedPoint: boolean }) => void;
  /** A point was stored after a failure. */
  readonly onResumed?: (time: Date) => void;
}

interface Flush {
  readonly resolve: (time: Date) => void;
  readonly reject: (error: Error) => void;
}

const retryMsMin = 100;
const retryMsMax = 5000;
const awaitedPauseMs = 1000;
const repeatErrorAfterMs = 60_000;
const closeTimeoutMsDefault = 10_000;
const failedChecksMax = 3;
/** To begin a base, make it the root, announce what has expired, and delete that. */
const closingRoundsMax = 4;

export class ContinuousBackup implements BackupFollower {
  newestPoint: Date | undefined;
  /** Resolves once it has stopped, with the error if it cannot continue. */
  readonly ended: Promise<Error | undefined>;
  readonly #options: ContinuousBackupOptions;
  readonly #clock: Clock;
  readonly #openStore: ArchivePorts['openStore'];
  readonly #stop = new AbortController();
  #files: FileStore;
  #downloader: BackupDownloader | undefined;
  #writer: ArchiveWriter | undefined;
  /** The last round had a point that can be restored. */
  #isCurrent = false;
  #closing: Promise<boolean> | undefined;
  #flushes: Flush[] = [];
  #isWoken = false;
  #endWait: (() => void) | undefined;
  /** Rounds and bases that have failed since the last point. */
  #failures = 0;
  /** When each recent message was reported. */
  readonly #reportedAtMs = new Map<string, number>();
  #abandon: () => void = () => undefined;

  constructor(options: ContinuousBackupOptions, { clock, openStore }: ArchivePorts = systemPorts) {
    this.#options = options;
    this.#clock = clock;
    this.#openStore = openStore;
    this.#files = openStore(options.location);
    const abandoned = new Promise<undefined>((resolve) => (this.#abandon = () => resolve(undefined)));
    this.ended = Promise.race([this.#run(), abandoned]);
  }

  /** Whether the cluster has ever responded. */
  get hasConnected(): boolean {
    return this.#writer !== undefined;
  }

  flush(): Promise<Date> {
    return keepingAlive(this.#checkedPoint());
  }

  close(): Promise<boolean> {
    return (this.#closing ??= keepingAlive(this.#close()));
  }

  /** A program that runs for moments has no other time for its bases and deletions. */
  async #close(): Promise<boolean> {
    const { closeTimeoutMs = closeTimeoutMsDefault } = this.#options;
    const last = { isStored: false };
    const cancel = this.#clock.after(closeTimeoutMs, () => {
      this.#report(closeTimedOut(this.#files.describe(''), closeTimeoutMs, last.isStored));
      this.abort();
      // A request to a hung file system cannot be cancelled.
      this.#abandon();
      this.#rejectFlushes(stopped());
    });
    const finish = async (): Promise<void> => {
      await this.#checkedPoint();
      last.isStored = true;
      await this.#downloader?.confirm();
      await this.#writer?.untilUnchanging();
      for (let round = 0; round < closingRoundsMax && this.#writer?.hasDueWork === true; round += 1) {
        await this.#checkedPoint();
        await this.#writer.untilUnchanging();
      }
    };
    void finish()
      .catch((error: unknown) => this.#report(error))
      .finally(() => this.abort());
    await this.ended;
    cancel();
    return last.isStored && this.#writer?.isIntact === true;
  }

  /**
   * A program that runs only for moments could exit before every background check, and extend a broken chain for good.
   * So this checks the chain before it reports success. It tries again after a broken chain, which a base replaces, and
   * as long as deletions free space.
   */
  async #checkedPoint(): Promise<Date> {
    let failedChecks = 0;
    while (failedChecks < failedChecksMax) {
      const removedFiles = this.#writer?.removedFiles ?? 0;
      try {
        const time = await this.#nextPoint();
        if ((await this.#writer?.check()) === true) return time;
        failedChecks += 1;
      } catch (error) {
        if (error instanceof ArchiveError) await this.#writer?.freeSpace();
        if ((this.#writer?.removedFiles ?? 0) === removedFiles) throw error;
      }
    }
    throw new ArchiveError('corrupt', `${this.#files.describe('')} loses the files that are stored in it.`);
  }

  #nextPoint(): Promise<Date> {
    if (this.#stop.signal.aborted) return Promise.reject(stopped());
    return new Promise((resolve, reject) => {
      this.#flushes.push({ resolve, reject });
      this.#wake();
    });
  }

  /** Stops without a last point. */
  abort(): void {
    this.#stop.abort();
    this.#files.close();
    this.#wake();
  }

  async #run(): Promise<Error | undefined> {
    let fatal: Error | undefined;
    while (!this.#stop.signal.aborted) {
      const startedAtMs = this.#clock.monotonicMs();
      this.#isWoken = false;
      const stopWatching = this.#watchForStall();
      const isStored = await this.#round().catch((error: unknown) => {
        this.#failed(error);
        if (isFatal(error)) fatal = error;
      });
      stopWatching();
      if (fatal !== undefined) break;
      const retryMs = Math.min(retryMsMax, retryMsMin * 2 ** this.#failures);
      const { everyMs } = this.#options;
      // Until a base is complete, the rounds only keep the log from expiring, or wait for their turn to begin one.
      const pauseMs =
        isStored === true ? everyMs : Math.min(everyMs, this.#flushes.length > 0 ? awaitedPauseMs : retryMsMax);
      await this.#wait(isStored === undefined ? retryMs : startedAtMs + pauseMs - this.#clock.monotonicMs());
    }
    this.abort();
    this.#rejectFlushes(fatal ?? stopped());
    await this.#writer?.settled();
    return fatal;
  }

  /** Resolves with whether its point can be restored. */
  async #round(): Promise<boolean> {
    // Safety: this round's cut may lack the writes before a flush that comes later.
    const served = new Set(this.#flushes);
    this.#writer ??= await this.#createWriter();
    const timeMs = await this.#writer.round({ isAwaited: served.size > 0 }).catch(async (error: unknown) => {
      await this.#downloader?.introduce();
      throw error;
    });
    this.#isCurrent = timeMs !== undefined;
    if (timeMs === undefined) return false;
    this.newestPoint = new Date(timeMs);
    if (this.#failures > 0) {
      this.#options.onResumed?.(this.newestPoint);
      this.#reportedAtMs.clear();
    }
    this.#failures = 0;
    for (const { resolve } of served) resolve(this.newestPoint);
    this.#flushes = this.#flushes.filter((flush) => !served.has(flush));
    return true;
  }

  /** A file system that hangs causes no error of its own. Returns a function that ends the watch. */
  #watchForStall(): () => void {
    const report = (): void => {
      this.#report(new ArchiveError('unavailable', `A point in ${this.#files.describe('')} is taking over a minute.`));
      if (!this.#stop.signal.aborted) cancel = this.#clock.after(repeatErrorAfterMs, report);
    };
    let cancel = this.#clock.after(repeatErrorAfterMs, report);
    return () => cancel();
  }

  async #createWriter(): Promise<ArchiveWriter> {
    const { location, everyMs, keepMs } = this.#options;
    const shared = { clock: this.#clock, signal: this.#stop.signal, onError: (error: unknown) => this.#report(error) };
    const downloader = await BackupDownloader.connect({ ...this.#options, ...shared });
    this.#downloader = downloader;
    const named = asClusterFolder(location);
    if (named?.clusterId === downloader.clusterId) this.#files = this.#openStore(named.archive);
    return new ArchiveWriter({
      ...{ ...shared, folder: new ArchiveFolder(this.#files, downloader.clusterId), everyMs, keepMs },
      download: (request) => downloader.download(request),
      onStored: (file) => this.#notify(file),
      onBaseEnded: (error) => this.#baseEnded(error),
      onBroken: () => this.#wake(),
    });
  }

  #notify(file: StoredFile): void {
    try {
      this.#options.onStored(file);
    } catch (error) {
      this.#report(error);
    }
  }

  #baseEnded(error: unknown): void {
    if (error === undefined) this.#wake();
    // The increments continue from the base before it.
    else if (this.#isCurrent) this.#report(ofBase(error));
    else this.#failed(error);
  }

  #failed(error: unknown): void {
    if (this.#stop.signal.aborted) return;
    this.#failures += 1;
    this.#report(error, { hasFailedPoint: true });
    this.#rejectFlushes(asError(error));
  }

  #report(thrown: unknown, effect = { hasFailedPoint: false }): void {
    const error = asError(thrown);
    const nowMs = this.#clock.monotonicMs();
    for (const [message, atMs] of this.#reportedAtMs) {
      if (nowMs - atMs >= repeatErrorAfterMs) this.#reportedAtMs.delete(message);
    }
    if (this.#reportedAtMs.has(error.message) || this.#stop.signal.aborted) return;
    this.#reportedAtMs.set(error.message, nowMs);
    // An exception of the application's function must not end the backup unnoticed.
    queueMicrotask(() => this.#options.onError(error, effect));
  }

  #rejectFlushes(error: Error): void {
    for (const { reject } of this.#flushes.splice(0)) reject(error);
  }

  #wake(): void {
    this.#isWoken = true;
    this.#endWait?.();
  }

  async #wait(delayMs: number): Promise<void> {
    if (this.#isWoken) return;
    await new Promise<void>((resolve) => {
      const cancel = this.#clock.after(Math.max(0, delayMs), resolve);
      this.#endWait = () => {
        cancel();
        resolve();
      };
    });
  }
}

/** The store will never work again. */
function isFatal(error: unknown): error is FlotillaError {
  if (!(error instanceof FlotillaError)) return false;
  return (
    error.code === 'closed' || error.code === 'wrong_cluster' || (error.code === 'storage_failed' && !error.retryable)
  );
}

function closeTimedOut(archive: string, timeoutMs: number, isStored: boolean): ArchiveError {
  const finding = isStored
    ? 'The last point is stored, but a base or a deletion that is due did not end'
    : 'No last point was stored and verified';
  const advice = `If ${archive} and the cluster respond, let the backup run longer, or raise its closeTimeoutMs.`;
  return new ArchiveError('unavailable', `${finding} within ${timeoutMs / 1000} s. ${advice}`);
}

function ofBase(error: unknown): unknown {
  if (!(error instanceof ArchiveError)) return error;
  return new ArchiveError(error.code, `${error.message} The base that is due was not stored.`, error);
}

function stopped(): Error {
  return refusal('closed', 'The continuous backup has stopped.');
}

/** The clock's timers would let the process end while a caller waits. */
function keepingAlive<Result>(work: Promise<Result>): Promise<Result> {
  const timer = setInterval(() => undefined, 2 ** 30);
  return work.finally(() => clearInterval(timer));
}
