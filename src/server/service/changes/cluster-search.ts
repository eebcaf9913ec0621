/**
 * Builds one report. Each partition's hashes have one history: its own log, and before that the logs of the partitions
 * that it was split from. The histories share no key, so merging them neither repeats a change nor reorders a key's.
 *
 * A history starts at a position that its leader has confirmed and at which no earlier transaction locks its keys, so it
 * has every acknowledged write. A child continues its parent's log time, so one offset converts all of it to wall time.
 *
 * The leader's log may be the shortest, as when it began with a snapshot. Applied entries of one generation are the same
 * in every replica, so where the leader's log ends, the search continues at that index in the longest one.
 */
import type { Clock } from '../../../base/clock.ts';
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import { isUnanswered, type LeaderCallArgs, type Unanswered } from '../../../cluster/routing/leader-calls.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import { encodeAccount } from '../../../cluster/scheduler/account.ts';
import type { HashRange } from '../../../core/kv/range-record.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { keysOf } from '../watch/cursor.ts';
import type { AskPoint } from '../watch/positions.ts';
import { soleHashOf } from '../watch/watched-partitions.ts';
import { bytesOf, detached } from './log-search.ts';
import type {
  Authors,
  AuthorsRequest,
  FoundChange,
  LogSpan,
  SearchPage,
  SearchPosition,
  SearchRequest,
} from './messages.ts';
import type { ChangesQuery, ChangesReport, SearchHorizon } from './types.ts';

export interface ClusterSearchPorts {
  readonly map: Pick<LiveMap, 'partitions' | 'partition' | 'partitionOf' | 'learnSplits'>;
  readonly clock: Clock;
  readonly point: AskPoint;
  readonly search: (args: LeaderCallArgs<SearchRequest>) => Promise<SearchPage | Unanswered>;
  readonly authors: (args: LeaderCallArgs<AuthorsRequest>) => Promise<Authors | Unanswered>;
  /** Empty if the node does not respond, or is of a release that lacks the call. */
  readonly spans: (nodeId: NodeId, deadlineAt: number) => Promise<readonly LogSpan[]>;
  readonly searchReplica: (nodeId: NodeId, args: LeaderCallArgs<SearchRequest>) => Promise<SearchPage | undefined>;
}

type ReadPage = (args: LeaderCallArgs<SearchRequest>) => Promise<SearchPage | Unanswered | undefined>;

/** How far the history of some hashes has been read. */
interface HashHistory {
  readonly hashes: HashRange;
  readonly generation: number;
  position: SearchPosition;
  found: number;
  /** The time of the oldest change that was found. */
  oldestMs: number;
  offsetMs?: number;
  sinceMs?: number;
}

type LogSearchEnd = SearchPage['end'] | 'unread' | 'unavailable';

/** A value is included while the newer ones have less than this. */
const valueBytesMax = 4 * 1024 * 1024;
/** Bounds the pages in flight. A node that does not respond delays only its own partitions. */
const lanesPerNode = 4;
/** A long timeout is for long logs. A partition without a leader must not hold the report back for all of it. */
const leaderWaitMsMax = 5000;
/** A node that does not describe its logs may take this much, and at most half of the time that is left. */
const spansWaitMsMax = 1000;
/** The shares of the time within which searches begin, searches end, and transactions are traced to their tokens. */
const timeShares = { begin: 0.7, end: 0.8, trace: 0.95 };

const details: Record<SearchHorizon['reason'], string> = {
  compacted: 'Older log entries have been compacted.',
  split: 'The changes from before a split are in the log of another partition, which could not be read.',
  recovered: 'The partition was restored from a backup or force-recovered.',
  unread: 'The search reached its timeout before the start of the log.',
  unavailable: 'The partition has no leader that responded in time.',
};

export class ClusterSearch {
  readonly #query: ChangesQuery;
  readonly #ports: ClusterSearchPorts;
  readonly #startedAt: number;
  readonly #horizons: SearchHorizon[] = [];
  /** The last page that was queued in each lane. */
  readonly #lanes = new Map<string, Promise<LogSearchEnd>>();
  /** The logs of each node that was asked, by partition. */
  readonly #spans = new Map<NodeId, Promise<ReadonlyMap<number, LogSpan>>>();
  #pages = 0;
  /** The newest so far. One more than the limit shows that there are more. */
  #changes: FoundChange[] = [];
  #isOutOfMemory = false;

  constructor(query: ChangesQuery, ports: ClusterSearchPorts) {
    this.#query = query;
    this.#ports = ports;
    this.#startedAt = ports.clock.monotonicMs();
  }

  async run(): Promise<ChangesReport> {
    const { map } = this.#ports;
    const { target, limit } = this.#query;
    const hash = soleHashOf(target, true);
    const ranges = hash === undefined ? map.partitions : [{ id: map.partitionOf(hash).id, from: hash, to: hash }];
    await Promise.all(ranges.map(({ id, from, to }) => this.#searchPartition(id, { from, to })));

    const shown = this.#changes.slice(0, limit);
    const tokenIds = await this.#traceTransactions(shown);
    const changes = shown.map(({ transaction, ...change }) => ({
      ...change,
      tokenId: tokenIds.get(transaction) ?? change.tokenId,
    }));
    const more = this.#changes.length > limit;
    const cutMs = more ? (shown.at(-1) as FoundChange).atMs : -Infinity;
    const horizons = this.#horizons.filter(({ sinceMs = Infinity }) => sinceMs >= cutMs);
    return { changes, more, horizons: horizons.sort((a, b) => a.partition - b.partition) };
  }

  async #searchPartition(partition: PartitionId, { from, to }: HashRange): Promise<void> {
    const outcome = await this.#ports.point(partition, this.#leaderDeadline(), keysOf(this.#query.target));
    if (outcome.type !== 'point') return this.#addHorizon(partition, 'unavailable', undefined);
    // These splits are newer than the map with which the search began.
    const children = outcome.lineage?.children.filter((child) => child.from <= to && child.to >= from) ?? [];
    if (outcome.lineage !== undefined) this.#ports.map.learnSplits(outcome.lineage.children);
    const searches = children.map((child) => {
      const moved = { from: Math.max(from, child.from), to: Math.min(to, child.to) };
      return this.#searchPartition(child.partition as PartitionId, moved);
    });
    const kept = { from, to: Math.min(to, ...children.map((child) => child.from - 1)) };
    if (kept.from <= kept.to) searches.push(this.#searchHistory(partition, kept, outcome));
    await Promise.all(searches);
  }

  async #searchHistory(
    partition: PartitionId,
    hashes: HashRange,
    { origin, point }: Extract<KvOutcome, { type: 'point' }>,
  ): Promise<void> {
    const position = { index: point.index, skip: 0 };
    const history: HashHistory = { hashes, generation: point.generation, position, found: 0, oldestMs: Infinity };
    const reason = await this.#searchLogs(partition, origin.nodeId, history);
    if (reason !== undefined) this.#addHorizon(partition, reason, history.sinceMs);
  }

  /** Reads a partition's log and then its ancestors'. Returns the reason if wanted changes may be missing. */
  async #searchLogs(
    partition: PartitionId,
    leader: NodeId,
    history: HashHistory,
  ): Promise<SearchHorizon['reason'] | undefined> {
    const first = history.position;
    let end = await this.#readLog(leader, () => this.#readPage(partition, history, this.#ports.search));
    if (end === 'compacted') end = await this.#readLongerLogs(partition, history);
    if (end === 'done') return undefined;
    if (end === 'unavailable' && history.position !== first) return 'unread';
    const parent = this.#ports.map.partition(partition)?.parent;
    if (parent === undefined || end === 'unread' || end === 'unavailable') return end === 'start' ? undefined : end;

    const reason = end === 'start' ? 'split' : end;
    const outcome = await this.#ports.point(parent, this.#leaderDeadline());
    if (outcome.type !== 'point') return reason;
    const child = outcome.lineage?.children.find((one) => one.partition === partition);
    // Safety: unless the child's log was read back to the split, the parent's changes would follow a gap.
    if (child?.start.generation !== history.generation || history.position.index > child.start.index) return reason;
    history.position = { index: child.index, skip: 0 };
    const inherited = await this.#searchLogs(parent, outcome.origin.nodeId, history);
    return inherited === 'unavailable' ? 'split' : inherited;
  }

  /** Tries the longest log first, and the next one if that fails. */
  async #readLongerLogs(partition: PartitionId, history: HashHistory): Promise<Exclude<LogSearchEnd, 'paused'>> {
    const replicas = this.#ports.map.partition(partition)?.replicas ?? [];
    const reported = replicas.map(async ({ nodeId }) => {
      const span = (await this.#spansOf(nodeId)).get(partition);
      return span?.generation === history.generation ? [{ nodeId, ...span }] : [];
    });
    const logs = (await Promise.all(reported)).flat().sort((a, b) => a.firstIndex - b.firstIndex);
    for (const { nodeId, firstIndex, appliedIndex } of logs) {
      if (history.position.index < firstIndex || history.position.index > appliedIndex) continue;
      const read: ReadPage = (args) => this.#ports.searchReplica(nodeId, args);
      const end = await this.#readLog(nodeId, () => this.#readPage(partition, history, read));
      if (end !== 'compacted' && end !== 'unavailable') return end;
    }
    return 'compacted';
  }

  #spansOf(nodeId: NodeId): Promise<ReadonlyMap<number, LogSpan>> {
    let asked = this.#spans.get(nodeId);
    if (asked === undefined) {
      const now = this.#ports.clock.monotonicMs();
      const deadlineAt = Math.min(now + spansWaitMsMax, (now + this.#deadline('begin')) / 2);
      asked = this.#ports
        .spans(nodeId, deadlineAt)
        .then((spans) => new Map(spans.map((span) => [span.partition, span])));
      this.#spans.set(nodeId, asked);
    }
    return asked;
  }

  async #readLog(nodeId: NodeId, readPage: () => Promise<LogSearchEnd>): Promise<Exclude<LogSearchEnd, 'paused'>> {
    for (;;) {
      const end = await this.#inLane(nodeId, readPage);
      if (end !== 'paused') return end;
    }
  }

  #inLane(nodeId: NodeId, read: () => Promise<LogSearchEnd>): Promise<LogSearchEnd> {
    this.#pages += 1;
    const lane = `${nodeId} ${this.#pages % lanesPerNode}`;
    const queued = Promise.resolve(this.#lanes.get(lane)).then((previous) => {
      if (this.#ports.clock.monotonicMs() < this.#deadline('begin')) return read();
      return previous === 'unavailable' ? previous : 'unread';
    });
    this.#lanes.set(lane, queued);
    return queued;
  }

  async #readPage(partition: PartitionId, history: HashHistory, read: ReadPage): Promise<LogSearchEnd> {
    if (this.#isOutOfMemory) return 'done';
    const { target, limit, untilMs, revision, account, mayHold } = this.#query;
    const { hashes, generation, position, offsetMs } = history;
    const newer = this.#changes.filter(({ atMs }) => atMs >= history.oldestMs);
    const payload = {
      target,
      untilMs,
      revision,
      hashes,
      generation,
      position,
      offsetMs,
      limit: limit + 1 - history.found,
      floorMs: this.#changes[limit]?.atMs,
      withValues: newer.reduce((bytes, { size = 0 }) => bytes + size, 0) < valueBytesMax,
      account: account && encodeAccount(account),
    };
    const askedAtMs = Math.floor(this.#ports.clock.wallMs());
    const page = await read({ partition, payload, deadlineAt: this.#deadline('end') });
    if (page === undefined || isUnanswered(page)) return 'unavailable';
    history.position = page.position;
    history.offsetMs = page.offsetMs;
    history.sinceMs = page.sinceMs ?? history.sinceMs ?? askedAtMs;
    history.found += page.changes.length;
    for (const change of page.changes) {
      // A new leader can stamp an earlier time than its predecessor did.
      history.oldestMs = Math.min(history.oldestMs, change.atMs);
      this.#changes.push(detached({ ...change, atMs: history.oldestMs }));
    }
    this.#changes = newest(this.#changes, limit + 1);
    this.#isOutOfMemory ||= mayHold?.(this.#changes.reduce((bytes, change) => bytes + bytesOf(change), 0)) === false;
    if (this.#isOutOfMemory) this.#changes = [];
    return page.end;
  }

  async #traceTransactions(changes: readonly FoundChange[]): Promise<Map<FoundChange['transaction'], string>> {
    const account = this.#query.account && encodeAccount(this.#query.account);
    const transactions = changes.flatMap(({ transaction }) => transaction ?? []);
    const tokenIds = new Map<FoundChange['transaction'], string>();
    const ask = async (partition: PartitionId): Promise<void> => {
      const ids = transactions.filter(({ home }) => home === partition);
      const deadlineAt = this.#deadline('trace');
      const authors = await this.#ports.authors({ partition, payload: { ids, account }, deadlineAt });
      if (isUnanswered(authors)) return;
      for (const [at, id] of ids.entries()) if (authors.tokenIds[at]) tokenIds.set(id, authors.tokenIds[at]);
    };
    await Promise.all(Array.from(new Set(transactions.map(({ home }) => home as PartitionId)), ask));
    return tokenIds;
  }

  #addHorizon(partition: PartitionId, reason: SearchHorizon['reason'], sinceMs: number | undefined): void {
    this.#horizons.push({ partition, reason, detail: details[reason], sinceMs });
  }

  #leaderDeadline(): number {
    return Math.min(this.#deadline('begin'), this.#ports.clock.monotonicMs() + leaderWaitMsMax);
  }

  #deadline(phase: keyof typeof timeShares): number {
    return this.#startedAt + (this.#query.deadlineAt - this.#startedAt) * timeShares[phase];
  }
}

/** The sort is stable, so a history's changes of one millisecond keep their order. */
function newest(changes: readonly FoundChange[], count: number): FoundChange[] {
  const sorted = changes.toSorted((a, b) => b.atMs - a.atMs);
  let bytes = 0;
  return sorted.slice(0, count).map((change) => {
    const fits = bytes < valueBytesMax;
    bytes += change.size ?? 0;
    return fits ? change : { ...change, value: undefined };
  });
}
