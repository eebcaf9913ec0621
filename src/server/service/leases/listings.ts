/** Reads the lease tables of many partitions in order, without a round trip for each. */
import { operationsMax } from '../../../api/limits.ts';
import type { LeaseId } from '../../../core/kv/leases.ts';
import { isRefusal, type Refusal } from '../refusal.ts';
import type { LeasePartitions, LeaseRecordsRead } from './partitions.ts';

const partitionsAtOnce = 32;
/** A page that is read ahead is short, because the caller may never reach it. */
const aheadRecordsMax = 100;

/** Yields each partition with its result. A caller that stops early does not wait for the reads of later ones. */
export async function* inOrder<Result>(
  partitions: readonly number[],
  read: (partition: number) => Promise<Result>,
): AsyncGenerator<readonly [number, Result]> {
  for (let at = 0; at < partitions.length; at += partitionsAtOnce) {
    const reads = partitions.slice(at, at + partitionsAtOnce).map((partition) => [partition, read(partition)] as const);
    for (const [partition, reading] of reads) yield [partition, await reading];
  }
}

/** Yields the records after a lease, by partition and then by age. `partitions` gives the deadline of each read. */
export async function* recordPages(
  partitions: () => LeasePartitions,
  after: LeaseId | undefined,
): AsyncGenerator<readonly [number, LeaseRecordsRead | Refusal]> {
  const all = partitions().layout.partitions.map(({ id }) => id);
  const homes = all.filter((home) => home >= (after?.home ?? 0)).sort((one, other) => one - other);
  const readFirst = (home: number): Promise<RecordPage> =>
    readPage(partitions(), home, {
      after: home === after?.home ? after.revision : 0,
      limit: home === homes[0] ? operationsMax : aheadRecordsMax,
    });
  for await (const [home, first] of inOrder(homes, readFirst)) {
    let page = first;
    yield [home, page.found];
    while (page.moreAfter !== undefined) {
      page = await readPage(partitions(), home, { after: page.moreAfter, limit: operationsMax });
      yield [home, page.found];
    }
  }
}

interface RecordPage {
  readonly found: LeaseRecordsRead | Refusal;
  /** The revision of the last record, if the page is full. */
  readonly moreAfter: number | undefined;
}

async function readPage(
  partitions: LeasePartitions,
  home: number,
  { after, limit }: { readonly after: number; readonly limit: number },
): Promise<RecordPage> {
  const found = await partitions.records(home, { type: 'list', after, limit });
  return { found, moreAfter: isRefusal(found) ? undefined : found.records[limit - 1]?.revision };
}
