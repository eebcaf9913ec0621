/**
 * Checks Log Matching (paper 5.3, figure 3): an index and a term identify one entry and the whole log before it.
 *
 * Every entry that any replica of a partition held or sent is interned here, and kept after compaction. A log is an
 * array of references, and two logs with the same object at an index are equal up to that index.
 */
import { EntryKind, type Entry, type LogIndex, type Term } from '../../../../../src/core/raft/types.ts';
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import { Violation } from '../../violation.ts';
import type { KnownConfiguration } from './known-configuration.ts';

export interface KnownEntry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: EntryKind;
  readonly body: Uint8Array;
  /** The entry before it; undefined only at index 0. */
  readonly previous: KnownEntry | undefined;
  /** Active in a log that ends here, so it is rolled back with its entry. Undefined for the bootstrap configuration. */
  readonly configuration: KnownConfiguration | undefined;
  /** The first replica that was seen with it. */
  readonly seenAt: string;
  /** Another entry with the same index and a different term. */
  readonly rival: KnownEntry | undefined;
}

/** The sentinel at index 0 of every log. */
export const beforeFirst: KnownEntry = {
  index: 0 as LogIndex,
  term: 0 as Term,
  kind: 0,
  body: new Uint8Array(0),
  previous: undefined,
  configuration: undefined,
  seenAt: '',
  rival: undefined,
};

/** Decodes a configuration entry that follows `previous`. Throws if the change is not allowed. */
export type Configure = (entry: Entry, previous: KnownEntry, node: string) => KnownConfiguration;

export class EntryTable {
  readonly #partition: PartitionId;
  readonly #configure: Configure;
  /** By index, the head of the list of rivals, newest first. */
  readonly #entries: KnownEntry[] = [beforeFirst];

  constructor(partition: PartitionId, configure: Configure) {
    this.#partition = partition;
    this.#configure = configure;
  }

  find(index: LogIndex, term: Term): KnownEntry | undefined {
    for (let known = this.#entries[index]; known !== undefined; known = known.rival) {
      if (known.term === term) return known;
    }
    return undefined;
  }

  /** Interns an entry that `node` holds or sends after `previous`. Throws if other replicas have a different one. */
  known(entry: Entry, previous: KnownEntry, node: string): KnownEntry {
    const known = this.find(entry.index, entry.term);
    if (known === undefined) return this.#add(entry, previous, node);
    if (!isSameContent(known, entry)) {
      this.#fail(`entry ${entryName(entry)} is not the same on ${node} as on ${known.seenAt}`);
    }
    if (known.previous !== previous) {
      const before = known.previous === undefined ? 'nothing' : entryName(known.previous);
      this.#fail(
        `entry ${entryName(entry)} follows ${entryName(previous)} on ${node} and ${before} on ${known.seenAt}`,
      );
    }
    return known;
  }

  #add(entry: Entry, previous: KnownEntry, seenAt: string): KnownEntry {
    const { index, term, kind, body } = entry;
    if (index !== previous.index + 1)
      this.#fail(`${seenAt} has entry ${entryName(entry)} right after ${entryName(previous)}`);
    if (term < previous.term) this.#fail(`terms fall on ${seenAt}: ${entryName(entry)} follows ${entryName(previous)}`);
    const configuration =
      kind === EntryKind.configuration ? this.#configure(entry, previous, seenAt) : previous.configuration;
    const known: KnownEntry = { index, term, kind, body, previous, configuration, seenAt, rival: this.#entries[index] };
    this.#entries[index] = known;
    return known;
  }

  #fail(message: string): never {
    throw new Violation('log matching', message, this.#partition);
  }
}

export function entryName({ index, term }: { readonly index: number; readonly term: number }): string {
  return `${index} of term ${term}`;
}

export function isSameContent(known: KnownEntry, entry: Entry): boolean {
  return known.kind === entry.kind && isSameBytes(known.body, entry.body);
}

export function isSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a === b || Buffer.compare(a, b) === 0;
}
