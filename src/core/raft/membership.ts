/** Group membership: the configurations in the log, and one member's view of the newest. */
import { assert } from '../../base/assert.ts';
import { decodeConfiguration, membersOf } from './configuration.ts';
import {
  type Configuration,
  type ConfigurationAt,
  type Entry,
  EntryKind,
  type LogIndex,
  type ReplicaId,
} from './types.ts';

/** Peer lists, computed once per configuration rather than per message. */
export interface Membership {
  readonly configuration: Configuration;
  /** All other members: voters, outgoing voters and learners. */
  readonly peers: readonly ReplicaId[];
  readonly voterPeers: readonly ReplicaId[];
}

export function membershipOf(configuration: Configuration, self: ReplicaId): Membership {
  const voters = new Set([...configuration.voters, ...configuration.votersOutgoing]);
  const peers = [...new Set([...voters, ...configuration.learners])].filter((id) => id !== self);
  return { configuration, peers, voterPeers: peers.filter((id) => voters.has(id)) };
}

/**
 * A configuration takes effect as soon as its entry is in the log, committed or not (paper, section 6). If that entry
 * is truncated, the previous one applies again. This class therefore keeps the newest committed one and all later ones.
 */
export class Configurations {
  /** By ascending index; the first is committed. */
  #rows: readonly ConfigurationAt[];

  constructor(committed: ConfigurationAt) {
    this.#rows = [committed];
  }

  /** The one in force. */
  get newest(): ConfigurationAt {
    return this.#rows[this.#rows.length - 1] as ConfigurationAt;
  }

  /** As of the last call to `committed`. */
  get newestCommitted(): ConfigurationAt {
    return this.#rows[0] as ConfigurationAt;
  }

  /**
   * Whether `id` is a voter in any of the configurations. A removed voter is needed until its removal is committed,
   * because its log may be the only one that is up to date enough to win an election (thesis 4.2.2).
   */
  hasVoter(id: ReplicaId): boolean {
    return this.#rows.some(({ configuration: { voters, votersOutgoing } }) => {
      return voters.includes(id) || votersOutgoing.includes(id);
    });
  }

  append({ index, body }: Entry): void {
    assert(index > this.newest.index, 'configurations follow each other');
    this.#rows = [...this.#rows, { index, configuration: decodeConfiguration(body) }];
  }

  /** Drops the configurations from `index` on. Returns whether the one in force changed. */
  truncateFrom(index: LogIndex): boolean {
    const kept = this.#rows.filter((row) => row.index < index);
    assert(kept.length > 0, 'the committed configuration is never truncated');
    const changed = kept.length < this.#rows.length;
    this.#rows = kept;
    return changed;
  }

  /** Advances to `commitIndex` and returns the newly committed configurations. */
  committed(commitIndex: LogIndex): readonly ConfigurationAt[] {
    if (this.#rows.length === 1) return [];
    const position = this.#rows.findLastIndex((row) => row.index <= commitIndex);
    const added = this.#rows.slice(1, position + 1);
    this.#rows = this.#rows.slice(position);
    return added;
  }

  /** A snapshot's configuration replaces all others, even later uncommitted ones, whose entries go with the log. */
  reset(installed: ConfigurationAt): void {
    this.#rows = [installed];
  }
}

export function isConfiguration(entry: Entry): boolean {
  return entry.kind === EntryKind.configuration;
}

/** Ids are never reused, so an id up to `replicaIdMax` that is not a member has been removed permanently. */
export function hasRemoved(configuration: Configuration, id: ReplicaId): boolean {
  return id <= configuration.replicaIdMax && !membersOf(configuration).includes(id);
}
