/**
 * The changes of types that deliberately break a program written for the newest release. `docs/changelog.md` has the
 * upgrade steps. An entry is the end of a line that `type-changes.ts` reports, because several paths lead to one
 * declaration.
 */

/** A variable that is undefined by mistake used to select everything, or to fall back to a default. */
const refusingUndefined = [
  ' open(directory)',
  '.scan(options)',
  '.page(options)',
  '.count(options)',
  '.watch(options)',
  '.watchCursor(options)',
  '.increment(byOrOptions)',
  '.cancelSplits(options).partition',
  ' FlotillaSessionStore(options).prefix',
  ' FlotillaRateLimitStore(options).prefix',
  // The default exports are the same two classes.
  ' default(options).prefix',
  // The bounds of a collection's listings.
  ...['list', 'page', 'count'].flatMap((call) =>
    ['gt', 'gte', 'lt', 'lte', 'startsWith'].map((bound) => `.${call}(options).${bound}`),
  ),
];

export const deliberateBreaks: readonly string[] = [
  ...refusingUndefined.map((path) => `${path}: refuses undefined`),
  // Settings that only served mechanisms which are gone.
  ...['watch.sharedQuestionMs', 'raft.rangeReadsMax', 'limits.loopLagMsMax', 'scrub.timeoutMs'].map(
    (path) => `.${path}: removed`,
  ),
  // `console.log` shows the error that stopped a mirror, in place of its outdated entries.
  '.__@custom(): was ReadonlyMap<Key, MirrorEntry>, is Error | ReadonlyMap<Key, MirrorEntry>',
  // `resetAll` deletes only the counters, so a store that is passed in needs `scan` in place of `deletePrefix`.
  ' FlotillaRateLimitStore(store).deletePrefix: removed',
  ' default(store).deletePrefix: removed',
  // Only `abstract-level` calls this hook. It passes the options, of which `errorIfExists` now takes effect.
  '._open(__0): now required',
];
