/** Reads a partition's lease tables. The caller has confirmed leadership. */
import { ByteReader } from '../../../core/kv/byte-reader.ts';
import { readLeaseId, type LeaseId, type LeaseQuery, type LeaseRecord } from '../../../core/kv/leases.ts';
import { neverSplit, ownsKey } from '../../../core/kv/range-record.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import { isExpired, type CommandResult, type StateReader } from '../../../core/kv/types.ts';
import { asBuffer } from '../../../base/bytes.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Storage, TimePosition } from '../../../core/ports/storage.ts';

export interface LeaseTables {
  readonly partition: PartitionId;
  readonly state: StateReader;
  readonly storage: Pick<Storage, 'leaseIndex'>;
}

/** A page of keys fits into one command. */
export const pageKeysMax = 1000;
const pageBytesMax = 256 * 1024;
/** A shared scan passes the keys of the leases in between, live and deleted. These limits keep it cheaper than two. */
const sharedScanRevisionsMax = 1024;
const skippedKeysMax = 64;

export async function readLeases(tables: LeaseTables, query: LeaseQuery, logTime: number): Promise<CommandResult> {
  switch (query.type) {
    case 'records':
      return { type: 'leases', records: recordsOf(tables, query.ids) };
    case 'list':
      return { type: 'leases', records: await listRecords(tables, query) };
    case 'keys':
      return readKeys(tables, query, logTime);
  }
}

/** Returns fewer than `limit` records only at the end of the table. */
export async function listRecords(
  tables: LeaseTables,
  { after, limit }: { readonly after: number; readonly limit: number },
): Promise<LeaseRecord[]> {
  const records: LeaseRecord[] = [];
  for await (const entry of walk(tables, 'records', { from: after + 1, through: Infinity, pageSize: limit })) {
    const record = recordAt(tables.state, entry);
    if (record !== undefined && records.push(record) === limit) break;
  }
  return records;
}

/** The current record of an index entry, unless that is obsolete. */
function recordAt(state: StateReader, { at, name }: TimePosition): LeaseRecord | undefined {
  const record = state.lease(readLeaseId(new ByteReader(asBuffer(name))));
  return record?.revision === at ? record : undefined;
}

/**
 * A cleanup, which asks with `includeObsolete`, deletes each page in one command, and that waits for every locked key
 * in it. Locked keys therefore come last, in one page per transaction. The newest is first, as the least likely to be
 * stalled.
 */
async function readKeys(
  tables: LeaseTables,
  { ids, includeObsolete }: Extract<LeaseQuery, { type: 'keys' }>,
  logTime: number,
): Promise<CommandResult> {
  const page = new LeaseKeyPage();
  let locked = { revision: -1, page: new LeaseKeyPage() };
  let count = 0;
  for await (const name of attachedTo(tables, recordsOf(tables, ids))) {
    if (!includeObsolete && !isOwnAttached(tables.state, name, logTime)) continue;
    if (page.isFull) return { type: 'keys', keys: page.keys, more: true };
    count += 1;
    const intent = includeObsolete ? tables.state.transactions().holderOf(lockName(name)) : undefined;
    if (intent === undefined) page.add(name);
    else if (intent.revision > locked.revision) locked = { revision: intent.revision, page: new LeaseKeyPage() };
    if (intent?.revision === locked.revision && !locked.page.isFull) locked.page.add(name);
  }
  const { keys } = page.keys.length > 0 ? page : locked.page;
  return { type: 'keys', keys, more: keys.length < count };
}

/** Yields the keys of these leases. Those that were granted at about the same time share a scan of the index. */
async function* attachedTo(tables: LeaseTables, leases: readonly LeaseRecord[]): AsyncGenerator<Uint8Array> {
  const wanted = new Set(leases.map(({ revision }) => revision));
  const revisions = [...wanted].sort((one, other) => one - other);
  let through = -1;
  for (const from of revisions) {
    if (from <= through) continue;
    through = revisions.findLast((revision) => revision - from <= sharedScanRevisionsMax) as number;
    let skipped = 0;
    for await (const { at, name } of walk(tables, 'attachments', { from, through })) {
      skipped = wanted.has(at) ? 0 : skipped + 1;
      if (skipped === 0 && tables.state.attachment(name)?.recordRevision === at) yield name;
      if (skipped <= skippedKeysMax) continue;
      through = at;
      break;
    }
  }
}

/** Whether the key's current value belongs to a lease. */
export function isAttached(state: StateReader, key: Uint8Array, logTime: number): boolean {
  const header = state.header(key);
  return header !== undefined && !isExpired(header, logTime) && header.revision === state.attachment(key)?.revision;
}

/** The rows of a moved key stay for a while after a split, but only its child knows their current state. */
function isOwnAttached(state: StateReader, key: Uint8Array, logTime: number): boolean {
  return isAttached(state, key, logTime) && ownsKey(state.rangeRecord() ?? neverSplit, key);
}

export class LeaseKeyPage {
  readonly keys: Uint8Array[] = [];
  #bytes = 0;

  get isFull(): boolean {
    return this.keys.length >= pageKeysMax || this.#bytes >= pageBytesMax;
  }

  add(key: Uint8Array): void {
    this.keys.push(key);
    this.#bytes += key.length;
  }
}

/** Yields the index entries within a range of revisions: those of all rows that exist throughout, and obsolete ones. */
async function* walk(
  { partition, storage }: LeaseTables,
  table: 'records' | 'attachments',
  { from, through, pageSize = 256 }: { readonly from: number; readonly through: number; readonly pageSize?: number },
): AsyncGenerator<TimePosition> {
  let after: TimePosition | undefined = { at: from, name: Buffer.alloc(0) };
  while (after !== undefined) {
    const page: readonly TimePosition[] = await storage.leaseIndex(partition, table, {
      after,
      through,
      limit: pageSize,
      mayBeObsolete: true,
    });
    yield* page;
    after = page[pageSize - 1];
  }
}

function recordsOf({ state }: LeaseTables, ids: readonly LeaseId[]): LeaseRecord[] {
  return ids.flatMap((id) => state.lease(id) ?? []);
}
