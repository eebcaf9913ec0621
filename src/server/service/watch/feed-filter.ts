/**
 * The filter of a feed's polls, and the watchers for which the response to a poll counts.
 *
 * Safety: a response says nothing about keys outside its filter. A watcher that begins to follow the feed is a newcomer
 * until a filter that was made for it has been answered. Responses to earlier filters are ignored from then on. Every
 * later filter includes its keys.
 */
import { KeyRanges } from '../../../core/kv/key-ranges.ts';
import type { Filter } from './poll-messages.ts';
import type { Watcher } from './watcher.ts';

interface Newcomer {
  /** Its position when it began to follow. */
  readonly index: number;
  /** This version and all later ones serve it. Infinity until there is one. */
  version: number;
}

const noFilter = { version: 0, ranges: KeyRanges.none, previous: 0, differsAfter: 0 };

export class FeedFilter {
  readonly #nextVersion: () => number;
  readonly #newcomers = new Map<Watcher, Newcomer>();
  #latest: Filter = noFilter;
  #acceptedVersionMin = 0;

  constructor(nextVersion: () => number) {
    this.#nextVersion = nextVersion;
  }

  /** The watcher follows the feed after `index`. Returns whether the latest filter serves it already. */
  add(watcher: Watcher, index: number): boolean {
    const isServed = serves(this.#latest, watcher, index);
    this.#newcomers.set(watcher, { index, version: isServed ? this.#latest.version : Infinity });
    return isServed;
  }

  delete(watcher: Watcher): void {
    this.#newcomers.delete(watcher);
  }

  /** The filter for the next poll, which serves every follower. */
  current(): Filter {
    const unserved = [...this.#newcomers].filter(([, { version }]) => version === Infinity);
    if (unserved.length === 0) return this.#latest;
    const lowestIndex = unserved.reduce((lowest, [, { index }]) => Math.min(lowest, index), Infinity);
    this.#replace(this.#latest.ranges.with(unserved.map(([{ keys }]) => keys)), lowestIndex);
    return this.#latest;
  }

  /** Drops the ranges of watchers that have left. Takes all remaining watchers, and the feed's position. */
  narrow(watchers: Iterable<Watcher>, index: number): void {
    this.#replace(new KeyRanges(Array.from(watchers, ({ keys }) => keys)), index);
  }

  /** The feed has jumped to another position, so no earlier poll counts. Its followers must be added again. */
  reset(): void {
    this.#newcomers.clear();
    this.#latest = { ...noFilter, version: this.#nextVersion() };
    this.#acceptedVersionMin = this.#latest.version;
  }

  /** Takes the response to a poll. Returns the watchers for which it does not count, or undefined to ignore it. */
  accept(filter: Filter): Watcher[] | undefined {
    if (filter.version < this.#acceptedVersionMin) return undefined;
    this.#acceptedVersionMin = filter.version;
    const unserved: Watcher[] = [];
    for (const [watcher, { index, version }] of this.#newcomers) {
      if (version <= filter.version) this.#newcomers.delete(watcher);
      else if (!serves(filter, watcher, index)) unserved.push(watcher);
    }
    return unserved;
  }

  #replace(ranges: KeyRanges, differsAfter: number): void {
    const version = this.#nextVersion();
    this.#latest = { version, ranges, previous: this.#latest.version, differsAfter };
    for (const newcomer of this.#newcomers.values()) newcomer.version = Math.min(newcomer.version, version);
  }
}

/** The source may have skipped the entries up to `differsAfter` for an earlier filter, which had other ranges. */
function serves({ ranges, differsAfter }: Filter, { keys }: Watcher, index: number): boolean {
  return index >= differsAfter && ranges.covers(keys);
}
