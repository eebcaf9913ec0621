import type { WatchTarget } from '../../../../../src/server/service/watch/cursor.ts';
import { isWatched, type KeyVersion, type WatchChecker } from '../../checkers/watch-checker.ts';

/** What replicas had applied to a key when a request began, and what they have applied by now. */
export interface KeyHistory {
  /** Oldest first, with one version for each log entry. */
  readonly versions: readonly KeyVersion[];
  /** The number of versions that precede the request. They were committed, so a linearizable read reflects them. */
  readonly earlier: number;
}

/** Call it when a request begins, and the returned function when it ends. */
export function followHistories(watches: WatchChecker, target: WatchTarget): () => Map<string, KeyHistory> {
  const histories = (): [string, KeyVersion[]][] =>
    [...watches.histories].filter(([key]) => isWatched(target, key)).map(([key, all]) => [key, lastOfEachEntry(all)]);
  const before = new Map(histories());
  return () =>
    new Map(histories().map(([key, versions]) => [key, { versions, earlier: before.get(key)?.length ?? 0 }]));
}

function lastOfEachEntry(versions: readonly KeyVersion[]): KeyVersion[] {
  return versions.filter(({ partition, index }, at) => {
    const next = versions[at + 1];
    return next?.partition !== partition || next.index !== index;
  });
}
