/**
 * The peer calls of long polls. `watch.poll` opens polls of many partitions, and returns the results that are ready. The
 * source sends each later result in `watch.results`, so no partition waits for another.
 */
import { decodeAll, fieldsOf, isCount } from '../../../base/shapes.ts';
import type { ChangePoint } from '../../../cluster/replica/change-log.ts';
import { KeyRanges } from '../../../core/kv/key-ranges.ts';
import type { LeaderHint, PartitionId } from '../../../core/ports/ids.ts';
import { notification, type Rpc } from '../../../network/rpc/rpc.ts';
import { isNodeId, isPartitionId, isTerm } from '../../../network/rpc/shapes.ts';
import { decodeChanges, encodeChanges, type ChangesResponse } from './changes-messages.ts';

/** The keys that a node watches in one partition. */
export interface Filter {
  /** Unique within one start of the node, and above 0. */
  readonly version: number;
  readonly ranges: KeyRanges;
  /** The version that it replaces, or 0. That one sufficed for every watcher up to the entry `differsAfter`. */
  readonly previous: number;
  readonly differsAfter: number;
}

/** It ends at the first change that passes the filter, at `goalIndex`, or within `waitMs`. */
export interface Poll {
  /** Grows within one start of the node. A poll ends the earlier ones of its partition. */
  readonly id: number;
  readonly partition: PartitionId;
  readonly after: ChangePoint;
  readonly waitMs: number;
  readonly goalIndex: number | undefined;
  /** Only the version, if the source has been sent the filter. */
  readonly filter: Filter | number;
}

export interface PollResult {
  readonly id: number;
  readonly found: ChangesResponse;
  /** Named by a follower, which learns of commits late. */
  readonly leader?: LeaderHint | undefined;
}

/** `nonce` identifies the start of the polling node, in which its ids and versions are valid. */
interface Polls {
  readonly nonce: string;
  readonly polls: readonly Poll[];
}

interface PollResults {
  readonly nonce: string;
  readonly results: readonly PollResult[];
}

/** The response is null if the source cannot call back. */
export const pollRpc: Rpc<Polls, readonly PollResult[] | null> = {
  name: 'watch.poll',
  encodeRequest: ({ nonce, polls }) => ({ nonce, polls: polls.map(encodePoll) }),
  decodeRequest(payload) {
    const { nonce, polls: encoded } = fieldsOf(payload);
    const polls = decodeAll(encoded, decodePoll);
    return typeof nonce === 'string' ? polls && { nonce, polls } : undefined;
  },
  encodeResponse: (results) => results && results.map(encodeResult),
  decodeResponse: (payload) => (payload === null ? null : decodeAll(payload, decodeResult)),
  shutdownReply: ({ polls }) => polls.map(({ id }) => ({ id, found: { type: 'not_here' } })),
};

export const resultsRpc: Rpc<PollResults, null> = {
  ...notification('watch.results', (payload): PollResults | undefined => {
    const { nonce, results: encoded } = fieldsOf(payload);
    const results = decodeAll(encoded, decodeResult);
    return typeof nonce === 'string' ? results && { nonce, results } : undefined;
  }),
  encodeRequest: ({ nonce, results }) => ({ nonce, results: results.map(encodeResult) }),
};

/** Below the lowest `transport.frameBytesMax`. */
const batchBytesMax = 48 * 1024;

/** Removes the items of one message from the queue: at least one, if there are any. */
export function takeBatch<T>(queue: T[], bytesOf: (item: T) => number): T[] {
  let bytes = 0;
  const excess = queue.findIndex((item) => (bytes += bytesOf(item)) > batchBytesMax);
  return queue.splice(0, excess === -1 ? queue.length : Math.max(1, excess));
}

function encodePoll({ id, partition, after, waitMs, goalIndex, filter }: Poll): unknown[] {
  const head = [id, partition, after.incarnation, after.index, waitMs, goalIndex ?? null];
  if (typeof filter === 'number') return [...head, filter];
  return [...head, filter.version, filter.previous, filter.differsAfter, filter.ranges.encode()];
}

function decodePoll(encoded: unknown): Poll | undefined {
  if (!Array.isArray(encoded)) return undefined;
  const [id, partition, incarnation, index, waitMs, goalIndex, ...rest] = encoded as unknown[];
  if (!isCount(id) || !isPartitionId(partition) || !isCount(incarnation) || !isCount(index)) return undefined;
  const filter = decodeFilter(rest);
  if (!isCount(waitMs) || (goalIndex !== null && !isCount(goalIndex)) || filter === undefined) return undefined;
  return { id, partition, after: { incarnation, index }, waitMs, goalIndex: goalIndex ?? undefined, filter };
}

function decodeFilter([version, previous, differsAfter, bounds]: readonly unknown[]): Poll['filter'] | undefined {
  if (!isCount(version)) return undefined;
  if (previous === undefined) return version;
  const ranges = KeyRanges.decode(bounds);
  return isCount(previous) && isCount(differsAfter) ? ranges && { version, ranges, previous, differsAfter } : undefined;
}

function encodeResult({ id, found, leader }: PollResult): unknown[] {
  return [id, encodeChanges(found), ...(leader === undefined ? [] : [leader.nodeId, leader.term])];
}

function decodeResult(encoded: unknown): PollResult | undefined {
  if (!Array.isArray(encoded)) return undefined;
  const [id, changes, nodeId, term] = encoded as unknown[];
  const found = decodeChanges(changes);
  if (!isCount(id) || found === undefined) return undefined;
  return isNodeId(nodeId) && isTerm(term) ? { id, found, leader: { nodeId, term } } : { id, found };
}
