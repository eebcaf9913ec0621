/** The calls with which a node searches the logs of a partition's replicas. */
import { decodeAll, fieldsOf, isCount, type Fields } from '../../../base/shapes.ts';
import type { TransactionId } from '../../../core/kv/intents.ts';
import type { HashRange } from '../../../core/kv/range-record.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Rpc } from '../../../network/rpc/rpc.ts';
import { isBytes, isPartitionId } from '../../../network/rpc/shapes.ts';
import type { ChangesQuery, LoggedChange } from './types.ts';

/** The newest entry that is still to be read, and how many of its matches were returned already. */
export interface SearchPosition {
  readonly index: number;
  readonly skip: number;
  /** An `open` was passed. A child's clock means nothing before its first, which looks like any repeated one. */
  readonly mayBeUnopened?: boolean;
}

export type SearchRequest = Pick<ChangesQuery, 'target' | 'limit' | 'untilMs' | 'revision'> & {
  readonly hashes: HashRange;
  readonly generation: number;
  readonly position: SearchPosition;
  /** The caller has enough changes that are newer than this. */
  readonly floorMs: number | undefined;
  /** From the first page, so that all changes of a key are converted alike. */
  readonly offsetMs: number | undefined;
  readonly withValues: boolean;
  readonly account: unknown;
};

export interface FoundChange extends LoggedChange {
  /** Set if only the log of this transaction's home can name the token. */
  readonly transaction: TransactionId | undefined;
}

/** `paused`: the page is full, or its time is up. `done`: no older change is wanted. `start`: the log has no more. */
const searchEnds = ['paused', 'done', 'start', 'compacted', 'recovered'] as const;

export type SearchPage = {
  readonly changes: readonly FoundChange[];
  readonly end: (typeof searchEnds)[number];
  readonly position: SearchPosition;
  /** Wall time minus log time. */
  readonly offsetMs: number;
  /** The time of the oldest command that was read. */
  readonly sinceMs: number | undefined;
};

export type AuthorsRequest = { readonly ids: readonly TransactionId[]; readonly account: unknown };
/** One for each id, and empty if it is unknown. */
export type Authors = { readonly tokenIds: readonly string[] };

/** The applied entries that a replica's log holds: those with `firstIndex` <= index <= `appliedIndex`. */
export interface LogSpan {
  readonly partition: number;
  readonly generation: number;
  readonly firstIndex: number;
  readonly appliedIndex: number;
}

export interface ReplicaSearchRequest {
  readonly partition: PartitionId;
  readonly payload: SearchRequest;
  readonly remainingMs: number;
}

type Check = (value: unknown) => boolean;

const isText: Check = (value) => typeof value === 'string';
const isFlag: Check = (value) => typeof value === 'boolean';
const isTime: Check = Number.isFinite;
const isPosition = shape({ index: isCount, skip: isCount, mayBeUnopened: optional(isFlag) });
const isTransactionId = shape<TransactionId>({ home: isCount, revision: isCount, serial: optional(isCount) });

const isChange = shape<FoundChange>({
  atMs: isTime,
  mayBeEarlier: isFlag,
  type: oneOf(['put', 'delete', 'expire']),
  key: isBytes,
  revision: isCount,
  partition: isCount,
  size: optional(isCount),
  value: optional(isBytes),
  contentType: optional(isText),
  tokenId: optional(isText),
  transaction: optional(isTransactionId),
});

export const searchCall = {
  kind: 'changes.search',
  decodePayload: decoder<SearchRequest>({
    target: shape({ type: oneOf(['key', 'prefix']), bytes: isBytes }),
    limit: isCount,
    untilMs: optional(isTime),
    revision: optional(isCount),
    hashes: shape({ from: isCount, to: isCount }),
    generation: isCount,
    position: isPosition,
    floorMs: optional(isTime),
    offsetMs: optional(isTime),
    withValues: isFlag,
    account: optional(Array.isArray),
  }),
  decodeResponse: decoder<SearchPage>({
    changes: listOf(isChange),
    end: oneOf(searchEnds),
    position: isPosition,
    offsetMs: isTime,
    sinceMs: optional(isTime),
  }),
};

export const authorsCall = {
  kind: 'changes.authors',
  decodePayload: decoder<AuthorsRequest>({ ids: listOf(isTransactionId), account: optional(Array.isArray) }),
  decodeResponse: decoder<Authors>({ tokenIds: listOf(isText) }),
};

const decodeSpan = decoder<LogSpan>({
  partition: isCount,
  generation: isCount,
  firstIndex: isCount,
  appliedIndex: isCount,
});

/** Covers all of a node's replicas, so that a node that does not respond delays a report only once. */
export const spansRpc: Rpc<null, readonly LogSpan[]> = {
  name: 'changes.spans',
  decodeRequest: () => null,
  decodeResponse: (payload) => decodeAll(payload, (span) => decodeSpan(fieldsOf(span))),
};

/** Like `searchCall`, but served by the node that is asked, in any role. Null if its replica cannot be searched. */
export const replicaSearchRpc: Rpc<ReplicaSearchRequest, SearchPage | null> = {
  name: 'changes.search_replica',
  decodeRequest(request) {
    const { partition, payload, remainingMs } = fieldsOf(request);
    const decoded = searchCall.decodePayload(fieldsOf(payload));
    if (!isPartitionId(partition) || !isCount(remainingMs) || decoded === undefined) return undefined;
    return { partition, payload: decoded, remainingMs };
  },
  decodeResponse: (payload) => searchCall.decodeResponse(fieldsOf(payload)) ?? null,
};

function decoder<Message>(checks: Record<keyof Message, Check>): (fields: Fields) => Message | undefined {
  return (fields) => (shape(checks)(fields) ? (fields as Message) : undefined);
}

function shape<Message>(checks: Record<keyof Message, Check>): Check {
  return (value) => Object.entries<Check>(checks).every(([name, check]) => check(fieldsOf(value)[name]));
}

function optional(check: Check): Check {
  return (value) => value === undefined || check(value);
}

function listOf(check: Check): Check {
  return (value) => Array.isArray(value) && value.every(check);
}

function oneOf(values: readonly unknown[]): Check {
  return (value) => values.includes(value);
}
