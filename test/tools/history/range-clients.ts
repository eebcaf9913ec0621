/**
 * The workload of the simulator and of `npm run chaos` for range comparisons and snapshot pages. Each supplies a
 * `RangeStore`. What a scan returned is checked only if it was a snapshot, or once its marks were found unchanged.
 *
 * | Prefix    | Rule                                                                       |
 * |-----------|----------------------------------------------------------------------------|
 * | `set/`    | Lists that are created and extended after scans are strictly serializable. |
 * | `team/`   | At most `teamSizeMax` keys                                                 |
 * | `token/`  | Exactly one key, which moves between two ranges                            |
 * | `people/` | Each record has one index entry, and each index entry its record.          |
 */
import { findAnomaly, type ListStep, type ListTransaction } from './list-append.ts';

export interface RangeEntry {
  readonly key: string;
  readonly value: string;
}

export interface PageRequest {
  readonly prefix: string;
  readonly limit: number;
  readonly reverse: boolean;
  readonly cursor: string | undefined;
  /** Otherwise the page has a mark. */
  readonly snapshot: boolean;
  /** The clients have stopped, and the store should add no difficulty of its own. */
  readonly isFinal?: boolean;
}

export interface RangePage {
  readonly entries: readonly RangeEntry[];
  readonly mark: string | undefined;
  readonly cursor: string | undefined;
}

export type RangeWrite =
  | { readonly op: 'put'; readonly key: string; readonly value: string }
  | { readonly op: 'delete'; readonly key: string };

export interface RangeCommit {
  readonly ranges: readonly string[];
  /** Keys that must have these values. */
  readonly compare: readonly RangeEntry[];
  readonly then: readonly RangeWrite[];
}

/** `conflict`: a comparison failed. `failed`: the request was certainly not applied. */
export type CommitOutcome = 'committed' | 'conflict' | 'failed' | 'unknown';

export interface RangeStore {
  /** Undefined after a failure. */
  readonly page: (request: PageRequest) => Promise<RangePage | undefined>;
  /** One attempt. */
  readonly commit: (request: RangeCommit, idempotencyKey: string | undefined) => Promise<CommitOutcome>;
  readonly sleep: (ms: number) => Promise<void>;
  readonly now: () => number;
}

export interface RangeClientsOptions {
  readonly store: RangeStore;
  /** In [0, 1). */
  readonly random: () => number;
  readonly clients: number;
  /** The mean pause of a client between rounds. */
  readonly pauseMs: number;
}

interface Scanned {
  readonly entries: readonly RangeEntry[];
  readonly marks: readonly string[];
}

type Family = 'set/' | 'team/' | 'token/' | 'people/';

const families: readonly Family[] = ['set/', 'team/', 'token/', 'people/'];
const teamSizeMax = 3;
/** After this many attempts to append, the clients move on to new sets. */
const appendsPerSets = 16;
const colors = ['red', 'blue'];
const people = 4;
/** More than any family has. */
const snapshotLimit = 10_000;

export class RangeClients {
  readonly history: ListTransaction[] = [];
  /** Transactions whose ranges held, and snapshot pages. */
  readonly counts = { commits: 0, snapshots: 0 };
  readonly #options: RangeClientsOptions;
  /** The families that still need their final read. */
  readonly #unread = new Set(families);
  #violation: string | undefined;
  /** When the token was first known to exist. */
  #tokenSince = Infinity;
  #appends = 0;
  #sequence = 0;
  #stopped = false;

  constructor(options: RangeClientsOptions) {
    this.#options = options;
  }

  /** Resolves after `stop`, when every request has ended. */
  async run(): Promise<void> {
    await Promise.all(Array.from({ length: this.#options.clients }, (_, at) => this.#runClient(`r${at + 1}`)));
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Checks the final state. Returns false if it must be called again. */
  async readBack(): Promise<boolean> {
    for (const family of this.#unread) {
      if (!(await this.#snapshot('last', family, family))) return false;
      this.#unread.delete(family);
    }
    return true;
  }

  anomalies(): string[] {
    return [...(findAnomaly(this.history)?.lines ?? []), ...(this.#violation === undefined ? [] : [this.#violation])];
  }

  async #runClient(process: string): Promise<void> {
    const { store, random, pauseMs } = this.#options;
    while (!this.#stopped) {
      // All clients work on one family for a while, so that they race.
      const family = families[Math.floor(store.now() / (5 * pauseMs)) % families.length] as Family;
      if (this.#chance(0.25)) await this.#snapshot(process, family, family === 'set/' ? this.#sets() : family);
      else if (family === 'set/') await this.#append(process);
      else if (family === 'team/') await this.#joinOrLeave();
      else if (family === 'token/') await this.#moveToken();
      else await this.#changePeople();
      await store.sleep(2 * pauseMs * random());
    }
  }

  /** Scans one set, and appends to a list of either. Most lists are new, so they are phantoms to concurrent scans. */
  async #append(process: string): Promise<void> {
    const { store } = this.#options;
    const sets = this.#sets();
    const prefix = `${sets}${this.#pick(['a', 'b'])}/`;
    const found = await this.#scan(prefix);
    if (found === undefined) return;
    this.#appends += 1;
    const element = this.#next();
    const old = this.#chance(0.3) ? this.#pick(found.entries) : undefined;
    const key = old?.key ?? `${sets}${this.#pick(['a', 'b'])}/${element}`;
    const value = old === undefined ? String(element) : `${old.value} ${element}`;
    const call = store.now();
    const result = await this.#commit({ ranges: found.marks, compare: [], then: [{ op: 'put', key, value }] });
    const outcome = result === 'committed' ? 'ok' : result === 'unknown' ? result : 'failed';
    const steps = [scanStep(prefix, found.entries), { op: 'append', key, element } as const];
    this.history.push({ process, call, return: store.now(), outcome, steps });
  }

  #joinOrLeave(): Promise<void> {
    return this.#transact('team/', ['team/'], (members) => {
      if (members.length < teamSizeMax) return [{ op: 'put', key: `team/${this.#next()}`, value: 'member' }];
      return [{ op: 'delete', key: (this.#pick(members) as RangeEntry).key }];
    });
  }

  #moveToken(): Promise<void> {
    return this.#transact('token/', ['token/left/', 'token/right/'], ([token]) => {
      const side = token?.key.startsWith('token/left/') === true ? 'right' : 'left';
      const put = { op: 'put', key: `token/${side}/${this.#next()}`, value: 'token' } as const;
      return token === undefined ? [put] : [{ op: 'delete', key: token.key }, put];
    });
  }

  /** Sets a person's color, or removes all people of one color by scanning only the index. */
  async #changePeople(): Promise<void> {
    const [color, id] = [this.#pick(colors) as string, Math.floor(this.#options.random() * people)];
    const isRemoval = this.#chance(0.25);
    const index = `people/index/${color}/`;
    const record = `people/record/${id}`;
    if (isRemoval) {
      const found = await this.#scan(index);
      const keys = found?.entries.flatMap(({ key }) => [key, `people/record/${key.slice(index.length)}`]) ?? [];
      const then = keys.map((key) => ({ op: 'delete', key }) as const);
      if (found !== undefined) await this.#commit({ ranges: found.marks, compare: [], then });
      return;
    }
    const writesFor = (entries: readonly RangeEntry[]): RangeWrite[] => [
      ...entries.flatMap(({ key, value }): RangeWrite[] =>
        key === record ? [{ op: 'delete', key: `people/index/${value}/${id}` }] : [],
      ),
      { op: 'put', key: record, value: color },
      { op: 'put', key: `${index}${id}`, value: 'entry' },
    ];
    const old = this.#chance(0.5) ? (await this.#scan(record))?.entries[0] : undefined;
    // Writers without ranges must be seen too.
    if (old !== undefined) await this.#commit({ ranges: [], compare: [old], then: writesFor([old]) });
    else await this.#transact('people/', ['people/index/', 'people/record/'], writesFor);
  }

  /** Scans all of a family, and commits the writes that follow from it, or sometimes none. */
  async #transact(
    family: Family,
    prefixes: readonly string[],
    writesFor: (entries: readonly RangeEntry[]) => RangeWrite[],
  ): Promise<void> {
    const startedAt = this.#options.store.now();
    const found: Scanned[] = [];
    for (const prefix of this.#chance(0.5) ? prefixes : prefixes.toReversed()) {
      const part = await this.#scan(prefix);
      if (part === undefined) return;
      found.push(part);
    }
    const entries = found.flatMap((part) => part.entries);
    const then = this.#chance(0.2) ? [] : writesFor(entries);
    const outcome = await this.#commit({ ranges: found.flatMap(({ marks }) => marks), compare: [], then });
    if (outcome === 'committed') this.#check(family, entries, { source: 'a transaction', startedAt });
  }

  async #snapshot(process: string, family: Family, prefix: string): Promise<boolean> {
    const { store } = this.#options;
    const call = store.now();
    const reverse = this.#chance(0.3);
    const request = { prefix, limit: snapshotLimit, reverse, cursor: undefined, snapshot: true };
    const page = await store.page({ ...request, isFinal: this.#stopped });
    if (page === undefined) return false;
    this.counts.snapshots += 1;
    if (page.cursor !== undefined) return true;
    const steps = [scanStep(prefix, page.entries)];
    if (family === 'set/') this.history.push({ process, call, return: store.now(), outcome: 'ok', steps });
    else this.#check(family, page.entries, { source: 'a snapshot', startedAt: call });
    return true;
  }

  #check(family: Family, entries: readonly RangeEntry[], read: { source: string; startedAt: number }): void {
    const now = this.#options.store.now();
    if (family === 'token/' && entries.length > 0) this.#tokenSince = Math.min(this.#tokenSince, now);
    const broken = brokenRule(family, entries, this.#tokenSince < read.startedAt);
    if (broken === undefined) return;
    const shown = entries.map(({ key, value }) => `${key}=${value}`).join(', ');
    this.#violation ??= `${read.source} that ended at ${Math.round(now)} ms saw ${broken}: ${shown}`;
  }

  /** Reads a prefix with marks, often in several pages. */
  async #scan(prefix: string): Promise<Scanned | undefined> {
    const query = { prefix, limit: this.#pick([2, 100]) as number, reverse: this.#chance(0.3), snapshot: false };
    const [entries, marks]: [RangeEntry[], string[]] = [[], []];
    for (let cursor: string | undefined; marks.length === 0 || cursor !== undefined;) {
      const page = await this.#options.store.page({ ...query, cursor });
      if (page?.mark === undefined) return undefined;
      entries.push(...page.entries);
      marks.push(page.mark);
      ({ cursor } = page);
    }
    return { entries, marks };
  }

  /** With an idempotency key, it retries once after an unknown outcome. The retry may race with the first attempt. */
  async #commit(request: RangeCommit): Promise<CommitOutcome> {
    const { store } = this.#options;
    const idempotencyKey = this.#chance(0.5) ? `ranges-${this.#next()}` : undefined;
    let outcome = await store.commit(request, idempotencyKey);
    if (outcome === 'unknown' && idempotencyKey !== undefined) {
      const retry = await store.commit(request, idempotencyKey);
      if (retry !== 'failed') outcome = retry;
    }
    if (outcome === 'committed' && request.ranges.length > 0) this.counts.commits += 1;
    return outcome;
  }

  /** The prefix of the two sets that are in use. Every second pair has a tag, and so lies in one partition. */
  #sets(): string {
    const pair = Math.floor(this.#appends / appendsPerSets);
    return pair % 2 === 0 ? `set/{${pair}}/` : `set/${pair}/`;
  }

  #pick<Item>(items: readonly Item[]): Item | undefined {
    return items[Math.floor(this.#options.random() * items.length)];
  }

  #chance(probability: number): boolean {
    return this.#options.random() < probability;
  }

  #next(): number {
    return (this.#sequence += 1);
  }
}

/** Describes what is wrong with a family's entries, which are from one moment. */
export function brokenRule(family: Family, entries: readonly RangeEntry[], hasToken: boolean): string | undefined {
  const { length } = entries;
  if (family === 'team/') return length > teamSizeMax ? `a team of more than ${teamSizeMax}` : undefined;
  if (family === 'token/') return length > 1 || (length === 0 && hasToken) ? `the token ${length} times` : undefined;
  const index = entries.flatMap(({ key }) => (key.startsWith('people/index/') ? key : []));
  const expected = entries.flatMap(({ key, value }) =>
    key.startsWith('people/record/') ? key.replace('record', `index/${value}`) : [],
  );
  return index.sort().join() === expected.sort().join() ? undefined : 'an index that disagrees with its records';
}

function scanStep(prefix: string, entries: readonly RangeEntry[]): ListStep {
  return { op: 'scan', prefix, lists: entries.map(({ key, value }) => ({ key, list: value.split(' ').map(Number) })) };
}
