/** The calls with which a node searches the logs of a partition's replicas. */
import * as v from 'valibot';
import * as field from '../../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../../network/rpc/schema.ts';

/** The newest entry that is still to be read, and how many of its matches were returned already. */
const positionSchema = v.object({
  index: field.count,
  skip: field.count,
  /** An `open` was passed. A child's clock means nothing before its first, which looks like any repeated one. */
  mayBeUnopened: v.optional(v.boolean()),
});
export type SearchPosition = Infer<typeof positionSchema>;

/** In the form of `encodeAccount`. */
const accountSchema = v.optional(v.array(v.unknown()));

const transactionIdSchema = v.object({
  home: field.count,
  revision: field.count,
  serial: v.optional(field.count),
});

/** `ChangesQuery` describes the first four fields. */
const searchSchema = v.object({
  target: v.object({ type: v.picklist(['key', 'prefix']), bytes: field.bytes }),
  limit: field.count,
  untilMs: v.optional(field.finite),
  revision: v.optional(field.count),
  hashes: v.object({ from: field.count, to: field.count }),
  generation: field.count,
  position: positionSchema,
  /** The caller has enough changes that are newer than this. */
  floorMs: v.optional(field.finite),
  /** From the first page, so that all changes of a key are converted alike. */
  offsetMs: v.optional(field.finite),
  withValues: v.boolean(),
  account: accountSchema,
});
export type SearchRequest = Infer<typeof searchSchema>;

/** A `LoggedChange`, as a log holds it. */
const changeSchema = v.object({
  atMs: field.finite,
  mayBeEarlier: v.boolean(),
  type: v.picklist(['put', 'delete', 'expire']),
  key: field.bytes,
  revision: field.count,
  partition: field.count,
  size: field.absentAsUndefined(field.count),
  value: field.absentAsUndefined(field.bytes),
  contentType: field.absentAsUndefined(v.string()),
  tokenId: field.absentAsUndefined(v.string()),
  /** Set if only the log of this transaction's home can name the token. */
  transaction: v.optional(transactionIdSchema),
});
export type FoundChange = Infer<typeof changeSchema>;

const pageSchema = v.object({
  changes: v.array(changeSchema),
  /** `paused`: the page is full, or its time is up. `done`: no older change is wanted. `start`: the log has no more. */
  end: v.picklist(['paused', 'done', 'start', 'compacted', 'recovered']),
  position: positionSchema,
  /** Wall time minus log time. */
  offsetMs: field.finite,
  /** The time of the oldest command that was read. */
  sinceMs: v.optional(field.finite),
});
export type SearchPage = Infer<typeof pageSchema>;

const authorsRequestSchema = v.object({ ids: v.array(transactionIdSchema), account: accountSchema });
export type AuthorsRequest = Infer<typeof authorsRequestSchema>;

/** One for each id, and empty if it is unknown. */
const authorsSchema = v.object({ tokenIds: field.texts });
export type Authors = Infer<typeof authorsSchema>;

/** The applied entries that a replica's log holds: those with `firstIndex` <= index <= `appliedIndex`. */
const spanSchema = v.object({
  partition: field.count,
  generation: field.count,
  firstIndex: field.count,
  appliedIndex: field.count,
});
export type LogSpan = Infer<typeof spanSchema>;

/** A third node may pass this call and the next on, with the fields that a newer release has added. */
export const searchCall = {
  kind: 'changes.search',
  payload: field.asSent(searchSchema),
  result: field.asSent(pageSchema),
};

export const authorsCall = {
  kind: 'changes.authors',
  payload: field.asSent(authorsRequestSchema),
  result: field.asSent(authorsSchema),
};

/** Covers all of a node's replicas, so that a node that does not respond delays a report only once. */
export const spansRpc = defineRpc({ name: 'changes.spans', request: field.none, response: v.array(spanSchema) });

/** Like `searchCall`, but served by the node that is asked, in any role. Null if its replica cannot be searched. */
export const replicaSearchRpc = defineRpc({
  name: 'changes.search_replica',
  request: v.object({ partition: field.partitionId, payload: searchCall.payload, remainingMs: field.count }),
  response: field.orNull(searchCall.result),
});
