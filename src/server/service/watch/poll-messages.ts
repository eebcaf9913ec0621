/**
 * The peer calls of long polls. `watch.poll` opens polls of many partitions, and returns the results that are ready. The
 * source sends each later result in `watch.results`, so no partition waits for another.
 */
import * as v from 'valibot';
import type { ChangePoint } from '../../../cluster/replica/change-log.ts';
import type { KeyRanges } from '../../../core/kv/key-ranges.ts';
import type { LeaderHint, PartitionId } from '../../../core/ports/ids.ts';
import * as field from '../../../network/rpc/fields.ts';
import { defineNotification, defineRpc } from '../../../network/rpc/schema.ts';
import { changesSchema, encodeChanges, keyRangesSchema, type ChangesResponse } from './changes-messages.ts';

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

const { count } = field;
const pollHead = [count, field.partitionId, count, count, count, field.nullAsUndefined(count), count] as const;

const pollSchema = v.pipe(
  v.union([v.tuple([...pollHead, v.undefined()]), v.tuple([...pollHead, count, count, keyRangesSchema])]),
  v.transform(([id, partition, generation, index, waitMs, goalIndex, version, ...rest]): Poll => {
    const filter =
      rest[0] === undefined ? version : { version, previous: rest[0], differsAfter: rest[1], ranges: rest[2] };
    return { id, partition, after: { generation, index }, waitMs, goalIndex, filter };
  }),
);

const resultSchema = v.pipe(
  v.tuple([count, changesSchema, field.lenient(field.nodeId), field.lenient(field.term)]),
  v.transform(([id, found, nodeId, term]): PollResult =>
    nodeId === undefined || term === undefined ? { id, found } : { id, found, leader: { nodeId, term } },
  ),
);

export const pollRpc = defineRpc({
  name: 'watch.poll',
  /** `nonce` identifies the start of the polling node, in which its ids and versions are valid. */
  request: v.object({ nonce: v.string(), polls: v.array(pollSchema) }),
  /** Null if the source cannot call back. */
  response: v.nullable(v.array(resultSchema)),
  encodeRequest: ({ nonce, polls }) => ({ nonce, polls: polls.map(encodePoll) }),
  encodeResponse: (results) => results && results.map(encodeResult),
  shutdownReply: ({ polls }) => polls.map(({ id }) => ({ id, found: { type: 'not_here' } as const })),
});

export const resultsRpc = defineNotification(
  'watch.results',
  v.object({ nonce: v.string(), results: v.array(resultSchema) }),
  ({ nonce, results }) => ({ nonce, results: results.map(encodeResult) }),
);

/** Below the lowest `transport.frameBytesMax`. */
const batchBytesMax = 48 * 1024;

/** Removes the items of one message from the queue: at least one, if there are any. */
export function takeBatch<T>(queue: T[], bytesOf: (item: T) => number): T[] {
  let bytes = 0;
  const excess = queue.findIndex((item) => (bytes += bytesOf(item)) > batchBytesMax);
  return queue.splice(0, excess === -1 ? queue.length : Math.max(1, excess));
}

function encodePoll({ id, partition, after, waitMs, goalIndex, filter }: Poll): unknown[] {
  const head = [id, partition, after.generation, after.index, waitMs, goalIndex ?? null];
  if (typeof filter === 'number') return [...head, filter];
  return [...head, filter.version, filter.previous, filter.differsAfter, filter.ranges.encode()];
}

function encodeResult({ id, found, leader }: PollResult): unknown[] {
  return [id, encodeChanges(found), ...(leader === undefined ? [] : [leader.nodeId, leader.term])];
}
