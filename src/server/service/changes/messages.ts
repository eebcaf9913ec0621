/** The calls with which a node searches the log of a partition's leader. */
import { fieldsOf, isCount, type Fields } from '../../../base/shapes.ts';
import type { TransactionId } from '../../../core/kv/intents.ts';
import type { HashRange } from '../../../core/kv/range-record.ts';
import { isBytes } from '../../../network/rpc/shapes.ts';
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
