/** Searches the log of one replica. Each search yields the entries that it has read, so that its caller can pause it. */
import { asBuffer } from '../../../base/bytes.ts';
import type { Clock } from '../../../base/clock.ts';
import type { LoggedEntry } from '../../../cluster/replica/change-log.ts';
import type { Replica } from '../../../cluster/replica/replica.ts';
import type { Change } from '../../../core/kv/changes.ts';
import type { DecodedCommand } from '../../../core/kv/command.ts';
import { ownerOfRecord } from '../../../core/kv/idempotency.ts';
import type { TransactionId } from '../../../core/kv/intents.ts';
import { containsKey } from '../../../core/kv/range-record.ts';
import { recordNameOf } from '../../../core/kv/sessions.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import type { Dedup } from '../../../core/kv/types.ts';
import type { RequestMemory } from '../memory-budget.ts';
import type { Authors, FoundChange, SearchPage, SearchRequest } from './messages.ts';

/** Resumed with false, it returns what it has found so far. */
export type LogSearch<Result> = Generator<LoggedEntry, Result, boolean>;

/** An upper bound for the encoding of a change without its key, value and content type. */
const changeOverheadBytes = 256;
/** Log time that is this close to wall time counts as exact. */
const toleranceMs = 1000;

interface SearchPageLimits {
  readonly clock: Clock;
  readonly bytesMax: number;
  /** Holds the page while the search is paused. If it has no room, the page ends early. */
  readonly memory: Pick<RequestMemory, 'maybeReserveSpare'>;
}

/** Reads backwards. Only a page of one change exceeds `bytesMax`. */
export function* findChanges(
  replica: Replica,
  request: SearchRequest,
  { clock, bytesMax, memory }: SearchPageLimits,
): LogSearch<SearchPage> {
  const { generation, limit, untilMs = Infinity, floorMs = -Infinity } = request;
  const offsetMs = request.offsetMs ?? Math.floor(clock.wallMs()) - replica.logClock.now();
  const openedAtMs = clock.wallMs() - (clock.monotonicMs() - replica.logClock.openedAt);
  const exactFromMs = offsetMs > toleranceMs ? openedAtMs + toleranceMs : -Infinity;
  const changes: FoundChange[] = [];
  let { index, skip, mayBeUnopened = false } = request.position;
  let sinceMs: number | undefined;
  let bytes = 0;
  const page = (end: SearchPage['end']): SearchPage => {
    return { changes, end, position: { index, skip, mayBeUnopened }, offsetMs, sinceMs };
  };

  while (index > 0) {
    // A change has the revision of its own entry, or of an earlier prepare.
    if (index < replica.changes.indexOf(request.revision ?? 0)) return page('done');
    const entry = replica.changes.entryAt(index, request.target.bytes);
    if (entry === undefined) return page('compacted');
    const { stamp, decoded } = entry;
    if (stamp !== undefined) {
      const command = decoded?.command;
      if (stamp.generation !== generation) return page('recovered');
      const atMs = stamp.logTime + offsetMs;
      if (!mayBeUnopened || entry.changes.length > 0) sinceMs = atMs;
      mayBeUnopened ||= command?.type === 'split' && command.step === 'open';
      if (command?.type === 'restore' && command.step === 'import') return page('recovered');

      const mayBeEarlier = atMs < exactFromMs;
      // Log time starts from wall time and only loses on it, so it is a lower bound.
      const earliestMs = mayBeEarlier ? stamp.logTime : atMs;
      const matches = earliestMs > untilMs ? [] : entry.changes.filter((change) => isWanted(change, request));
      if (matches.length > 0 && atMs < floorMs) return page('done');
      const origin = { atMs, mayBeEarlier, partition: replica.partition, withValues: request.withValues };
      for (const change of describe(matches.reverse().slice(skip), decoded, origin)) {
        bytes += bytesOf(change);
        if (bytes > bytesMax && changes.length > 0) return page('paused');
        changes.push(detached(change));
        skip += 1;
        if (changes.length >= limit) return page('done');
        if (!memory.maybeReserveSpare(bytesOf(change))) return page('paused');
      }
    }
    index -= 1;
    skip = 0;
    if (!(yield entry)) return page('paused');
  }
  return page(generation === 1 ? 'start' : 'recovered');
}

/** Finds the decisions of committed transactions at their home. Each follows soon after the position in its id. */
export function* findAuthors({ changes: log }: Replica, ids: readonly TransactionId[]): LogSearch<Authors> {
  const nameOf = ({ revision, serial }: TransactionId): string => `${revision} ${serial}`;
  const owners = new Map<string, string | undefined>(ids.map((id) => [nameOf(id), undefined]));
  const authors = (): Authors => ({ tokenIds: ids.map((id) => owners.get(nameOf(id)) ?? '') });
  let index = 0;
  for (const id of ids.toSorted((a, b) => a.revision - b.revision)) {
    for (index = Math.max(index, log.indexOf(id.revision) + 1); owners.get(nameOf(id)) === undefined; index += 1) {
      const entry = log.entryAt(index);
      if (entry === undefined) break;
      const { command, dedup } = entry.decoded ?? {};
      const decides = command?.type === 'two_phase' && (command.step === 'decide' || command.step === 'commit');
      if (decides && owners.has(nameOf(command.id))) owners.set(nameOf(command.id), ownerOf(dedup));
      if (!(yield entry)) return authors();
    }
  }
  return authors();
}

/** Copies the key and the value, which would keep a whole log entry or frame in memory. */
export function detached(change: FoundChange): FoundChange {
  return { ...change, key: Buffer.from(change.key), value: change.value && Buffer.from(change.value) };
}

function isWanted(change: Change, { target, hashes, revision = change.revision }: SearchRequest): boolean {
  const compared = target.type === 'key' ? change.key : change.key.subarray(0, target.bytes.length);
  return change.revision === revision && asBuffer(compared).equals(target.bytes) && containsKey(hashes, change.key);
}

function describe(
  changes: readonly Change[],
  decoded: DecodedCommand | undefined,
  {
    withValues,
    ...origin
  }: Pick<FoundChange, 'atMs' | 'mayBeEarlier' | 'partition'> & Pick<SearchRequest, 'withValues'>,
): FoundChange[] {
  if (decoded === undefined || changes.length === 0) return [];
  const { command, dedup } = decoded;
  const writers = writersOf(command);
  const finished = command.type === 'two_phase' && command.step === 'finish' ? command.id : undefined;
  return changes.map((change) => {
    const { type, key, revision } = change;
    const put = change.type === 'put' ? change : undefined;
    // A command removes the expired keys that it meets, but has not caused their expiry.
    const owner = type === 'expire' ? '' : (writers.get(lockName(key)) ?? ownerOf(dedup));
    return {
      ...origin,
      type,
      key,
      revision,
      size: put?.value.length,
      value: withValues ? put?.value : undefined,
      contentType: put?.contentType,
      tokenId: owner === '' ? undefined : owner,
      transaction: type === 'expire' ? undefined : finished,
    };
  });
}

/** The owner of a batch's writes to each key. Empty if they differ, since the log does not say which took effect. */
function writersOf(command: DecodedCommand['command']): ReadonlyMap<string, string> {
  const writers = new Map<string, string>();
  for (const { operation, dedup } of command.type === 'batch' ? command.items : []) {
    if (operation.type === 'get' || operation.type === 'touch') continue;
    const name = lockName(operation.key);
    const owner = ownerOf(dedup);
    writers.set(name, (writers.get(name) ?? owner) === owner ? owner : '');
  }
  return writers;
}

function ownerOf(dedup: Dedup | undefined): string {
  return dedup === undefined ? '' : ownerOfRecord(recordNameOf(dedup.name));
}

export function bytesOf({ key, value, contentType = '' }: FoundChange): number {
  return changeOverheadBytes + key.length + (value?.length ?? 0) + Buffer.byteLength(contentType);
}
