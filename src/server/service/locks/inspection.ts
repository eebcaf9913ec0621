/** Reads a lock's holder and its number of waiters. */
import { lockLimits } from '../../../api/limits.ts';
import { asBuffer, prefixEnd } from '../../../base/bytes.ts';
import { afterKey } from '../../../core/kv/folders.ts';
import type { ServicePorts } from '../backend.ts';
import type { RequestContext } from '../context.ts';
import { refusalOf } from '../leases/partitions.ts';
import { RequestMemory, type MemoryBudget } from '../memory-budget.ts';
import { isRefusal, type Refusal } from '../refusal.ts';
import { formatScanCursor } from '../scan/cursor.ts';
import { readPage, type ScanRequest } from '../scan/delivery.ts';
import type { PageOutcome } from '../scan/page.ts';
import type { ScanItem, ScanQuery } from '../scan/merge.ts';
import { closing, lockPrefix, nameOf, namesPrefix } from './names.ts';
import { namingLock } from './refusals.ts';

export interface LockState {
  readonly type: 'lock';
  readonly name: string;
  readonly holder: InspectedLockHolder | undefined;
  readonly waiters: number;
}

export interface InspectedLockHolder {
  readonly token: number;
  readonly lease: string;
  readonly key: string;
  readonly value: string;
}

export interface LockPage {
  readonly type: 'page';
  readonly locks: readonly LockState[];
  readonly cursor: string | undefined;
}

export interface Inspection {
  readonly ports: ServicePorts;
  readonly memory: MemoryBudget;
  readonly context: RequestContext;
}

const locksAtOnce = 16;

/** Up to `limits.scanPieceKeysMax` contenders are read at one point in time. */
export async function inspectLock(inspection: Inspection, name: string): Promise<LockState | Refusal> {
  const prefix = lockPrefix(name);
  let query: ScanQuery = { from: prefix, to: prefixEnd(prefix), reverse: false, keysOnly: false };
  let first: ScanItem | undefined;
  let contenders = 0;
  for (let more = true; more;) {
    const page = await read(inspection, { query, limit: inspection.ports.limits.scanKeysMax });
    if (isRefusal(page)) return namingLock(name, page);
    for (const item of page.items) if (item.record.revision < (first?.record.revision ?? Infinity)) first = item;
    contenders += page.items.length;
    more = page.more;
    if (more) query = afterKey(query, (page.items.at(-1) as ScanItem).key);
  }
  return { type: 'lock', name, holder: first && holderOf(first, prefix), waiters: Math.max(0, contenders - 1) };
}

/** The scan in which each lock is a folder. */
export function locksQuery(namePrefix: string): ScanQuery {
  const from = namesPrefix(namePrefix);
  return { from, to: prefixEnd(from), reverse: false, keysOnly: true, folding: { delimiter: closing, prefixBytes: 0 } };
}

/** `rest` is the part of `whole` after the cursor. A page may be short, because locks are released meanwhile. */
export async function listLocks(
  inspection: Inspection,
  { whole, rest, limit }: { readonly whole: ScanQuery; readonly rest: ScanQuery; readonly limit: number },
): Promise<LockPage | Refusal> {
  const page = await read(inspection, { query: rest, limit });
  if (isRefusal(page)) return page;
  const names = page.items.flatMap(({ folder }) => (folder && nameOf(folder)) ?? []);
  const locks: LockState[] = [];
  for (let at = 0; at < names.length; at += locksAtOnce) {
    for (const lock of await Promise.all(
      names.slice(at, at + locksAtOnce).map((one) => inspectLock(inspection, one)),
    )) {
      if (isRefusal(lock)) return lock;
      if (lock.holder !== undefined) locks.push(lock);
    }
  }
  const last = page.more ? page.items.at(-1) : undefined;
  return { type: 'page', locks, cursor: last && formatScanCursor(whole, last.folder ?? last.key) };
}

function holderOf({ key, record }: ScanItem, prefix: Buffer): InspectedLockHolder {
  const bytes = asBuffer(key);
  // Truncated, because a direct put can store a longer value.
  const value = asBuffer(record.value).toString('utf8', 0, lockLimits.valueBytesMax);
  return { token: record.revision, lease: bytes.toString('utf8', prefix.length), key: bytes.toString(), value };
}

async function read(
  { ports, memory, context }: Inspection,
  request: ScanRequest,
): Promise<Exclude<PageOutcome, { type: 'failed' }>> {
  const readAhead = new RequestMemory(memory);
  const page = await readPage(ports, request, context, readAhead).finally(() => readAhead.finish(0));
  return page.type === 'failed' ? refusalOf(page.outcome) : page;
}
