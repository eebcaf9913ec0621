/** Finds the watchers of a key without visiting the others, so that idle watches add nothing to the cost of a write. */
import { asBuffer } from '../../../base/bytes.ts';
import type { EntryChanges } from '../../../cluster/replica/change-log.ts';
import type { Watcher } from './watcher.ts';

export class WatcherIndex {
  /** By the length of the watched key or prefix, and then by its bytes in Latin-1. */
  readonly #byLength = new Map<number, Map<string, Set<Watcher>>>();

  add(watcher: Watcher): void {
    const name = nameOf(watcher.target.bytes);
    const byName = this.#byLength.get(name.length) ?? new Map<string, Set<Watcher>>();
    this.#byLength.set(name.length, byName.set(name, (byName.get(name) ?? new Set<Watcher>()).add(watcher)));
  }

  delete(watcher: Watcher): void {
    const name = nameOf(watcher.target.bytes);
    const byName = this.#byLength.get(name.length);
    const watchers = byName?.get(name);
    watchers?.delete(watcher);
    if (watchers?.size === 0) byName?.delete(name);
    if (byName?.size === 0) this.#byLength.delete(name.length);
  }

  /** The watchers whose key or prefix starts one of the changed keys. */
  candidatesFor(entries: readonly EntryChanges[]): Watcher[] {
    const groups = new Set<Set<Watcher>>();
    for (const { changes } of entries) {
      for (const { key } of changes) {
        const name = nameOf(key);
        for (const [length, byName] of this.#byLength) {
          const watchers = length <= name.length ? byName.get(name.slice(0, length)) : undefined;
          if (watchers !== undefined) groups.add(watchers);
        }
      }
    }
    return [...groups].flatMap((watchers) => [...watchers]);
  }
}

function nameOf(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('latin1');
}
