/**
 * Lists one page of a partition's keys and deletes them. On the leader that takes one round trip, because the commit of
 * the delete confirms the listing (`Tentative`). Other nodes delegate both steps to the leader.
 */
import type { LogEnd } from '../../../cluster/replica/options.ts';
import type { PeerStamp } from '../../../cluster/stamps/confirmers.ts';
import type { TaskScope } from '../../../cluster/routing/delegation.ts';
import { isSameLeadership, type KvOutcome, type KvRequest } from '../../../cluster/routing/requests.ts';
import { encodeCommand } from '../../../core/kv/command.ts';
import type { KeyRange, KeyValue, OperationResult, RangePage } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { AccessKind } from '../access.ts';
import type { ServicePorts } from '../backend.ts';
import type { Refusal } from '../refusal.ts';
import type { DelegatedPage, PageOutcomes, PageToDelete } from './page-messages.ts';

/** Sends requests to one partition. */
export interface PageRoute {
  readonly partition: PartitionId;
  readonly execute: (request: KvRequest) => Promise<KvOutcome>;
  readonly onDeleted?: OnDeleted | undefined;
}

/** Receives the keys of a page, and the revision of the entry that deleted those that still existed. */
export type OnDeleted = (keys: readonly Uint8Array[], revision: number) => void;

export interface DeletedPage {
  readonly deleted: number;
  /** Undefined if the listing may have missed keys, so that the same page must be listed again. */
  readonly page: RangePage | undefined;
  /** The keys that the delete has spared, because they were written after the listing. */
  readonly rewritten: readonly Uint8Array[];
}

export interface DeleteStepFailure {
  readonly kind: AccessKind;
  readonly outcome: KvOutcome | Refusal;
}

type Listed = Extract<KvOutcome, { type: 'values' }>;
type Write = Extract<KvRequest, { type: 'write' }>;

const pageBytesMax = 1024 * 1024;
/** A page's keys may take this share of an entry. They also need their conditions, and are twice in an intent. */
const entryShare = 1 / 4;

/** Runs the steps that the leader has not run. `delegated` has the outcomes of those that it has. */
export async function deletePage(
  ports: ServicePorts,
  route: PageRoute,
  page: PageToDelete,
  delegated: PageOutcomes | undefined,
): Promise<DeletedPage | DeleteStepFailure> {
  const listing = delegated?.listing ?? (await list(ports, route, page, ports.backend.leads(route.partition)));
  if (listing.type !== 'values') return { kind: 'read', outcome: listing };
  if (!hasKeys(listing)) return { deleted: 0, page: listing.page, rewritten: [] };
  const deletion = delegated?.deletion ?? (await route.execute(deleteOf(listing)));
  if (deletion.type !== 'done' || deletion.result.type !== 'batch') return { kind: 'write', outcome: deletion };
  const { results } = deletion.result;
  const keys = listing.page.values.map(({ key }) => key);
  const deleted = reportDeleted(keys, results, route.onDeleted);
  // Safety: a deposed leader's listing lacks the keys of its successor, which has then committed the delete.
  if (!isSameLeadership(listing.origin, deletion.origin)) return { deleted, page: undefined, rewritten: [] };
  return { deleted, page: listing.page, rewritten: keys.filter((_, at) => isRewritten(results[at])) };
}

/** Returns the number of keys that one entry has deleted. */
export function reportDeleted(
  keys: readonly Uint8Array[],
  results: readonly OperationResult[],
  onDeleted: OnDeleted | undefined,
): number {
  const deleted = results.filter((result) => result.type === 'deleted');
  if (deleted[0] !== undefined) onDeleted?.(keys, deleted[0].revision);
  return deleted.length;
}

/** Serves `deletePageTask`. It uses only the local replica, and leaves the search for another leader to the sender. */
export async function deletePageForPeer(
  ports: ServicePorts,
  page: DelegatedPage,
  { partition, deadlineAt, account }: TaskScope,
  stamp: PeerStamp,
): Promise<PageOutcomes | 'declined'> {
  const options = { route: 'redirect', hops: 1, isFromPeer: true, partition, deadlineAt, stamp, account } as const;
  const execute = (request: KvRequest): Promise<KvOutcome> => ports.backend.execute(request, options);
  const listing = await list(ports, { partition, execute }, page, true);
  if (needsRouting(listing)) return 'declined';
  if (listing.type !== 'values' || !hasKeys(listing) || !precedes(listing, page.fence)) return { listing };
  // Safety: the sender takes the end of this term as proof that the delete will not be applied (`lost-page.ts`).
  const deletion = await execute({ ...deleteOf(listing), term: listing.origin.term });
  return needsRouting(deletion) ? { listing } : { listing, deletion };
}

/**
 * Whether all keys were written before the request was sent. A log that ends in this leader's term is a prefix of the
 * leader's (paper 5.3).
 *
 * Safety: a request may arrive long after its sender gave up and a retry completed the delete. It must not delete the
 * keys that were written since. A sender that still waits deletes such a page itself.
 */
function precedes({ origin, page }: Listed, fence: LogEnd | undefined): boolean {
  return fence?.term === origin.term && page.values.every(({ record }) => record.revision <= fence.revision);
}

/** Safety: no commit follows a listing without keys, so that one is never tentative. */
async function list(
  ports: ServicePorts,
  route: PageRoute,
  page: PageToDelete,
  isTentative: boolean,
): Promise<KvOutcome> {
  const { from, to, splits, limit, stopsAtLock } = page;
  const stops = stopsAtLock && { stopsAtLock };
  const bytesMax = Math.min(pageBytesMax, Math.floor(entryShare * ports.limits.commandBytesMax));
  const range: KeyRange = { from, to, reverse: false, keysOnly: true, limit, bytesMax, ...stops };
  const listing = await route.execute({ type: 'range', partition: route.partition, range, splits, isTentative });
  return isTentative && listing.type === 'values' && !hasKeys(listing) ? list(ports, route, page, false) : listing;
}

function hasKeys({ page }: Listed): boolean {
  return page.values.length > 0;
}

function isRewritten(result: OperationResult | undefined): boolean {
  return result?.type === 'condition_failed' && result.current !== undefined;
}

/**
 * Safety: it deletes only the listed versions. After an unknown outcome, a client repeats the prefix delete, and may write
 * the keys again once that has succeeded. This request can still be on its way then.
 */
function deleteOf({ page: { values } }: Listed): Write {
  const items = values.map(({ key, record }) => ({
    operation: { type: 'delete' as const, key, conditions: { match: [record], noneMatch: undefined } },
    dedup: undefined,
  }));
  return { type: 'write', key: (values[0] as KeyValue).key, body: encodeCommand({ type: 'batch', items }) };
}

/** The request had no effect, and another node or a split's child may serve it. */
function needsRouting({ type }: KvOutcome): boolean {
  return type === 'not_leader' || type === 'no_leader' || type === 'shutting_down' || type === 'partition_stopped';
}
