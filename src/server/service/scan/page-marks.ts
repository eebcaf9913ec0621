/** Collects the mark of a page while it is read. */
import { afterFolder, afterKey, isEmptyRange } from '../../../core/kv/folders.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { ChangePoint } from '../../../cluster/replica/change-log.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import type { Layout } from '../layout.ts';
import type { DeliveredPage, ReadSpan } from './page.ts';
import { clusterTagOf, idsOf, partitionsOf, type ScanMark } from './mark.ts';
import type { ScanPorts, ScanQuery } from './merge.ts';

/** No generation is 0, so a comparison with this position fails. */
const unknownPoint: ChangePoint = { generation: 0, index: 0 };

export class PageMarker {
  /** The number of reads from partitions. */
  reads = 0;
  readonly spans = new Map<PartitionId, ReadSpan>();

  /** Safety: a partition's position is that of its first read, so a change between two of its reads is checked too. */
  observing(source: ScanPorts): ScanPorts {
    return {
      ...source,
      reportsPoint: true,
      onPage: (partition, { point }) => {
        this.reads += 1;
        const earlier = this.spans.get(partition);
        this.spans.set(partition, { first: earlier === undefined ? point : earlier.first, last: point });
      },
    };
  }

  markOf(ports: ServicePorts, layout: Layout, query: ScanQuery, page: DeliveredPage): ScanMark {
    const expiries = new Map<PartitionId, number>();
    for (const { key, record } of page.items) {
      if (record.expiresAt === 0) continue;
      const partition = layout.ownerOf(key);
      expiries.set(partition, Math.min(record.expiresAt, expiries.get(partition) ?? Infinity));
    }
    const covered = coveredBy(page, query);
    const partitions = partitionsOf(layout, covered);
    const positions = partitions.map(({ id }) => ({
      ...(this.spans.get(id)?.first ?? unknownPoint),
      expiresAt: expiries.get(id) ?? 0,
    }));
    return { ...covered, cluster: clusterTagOf(ports), positions, ...idsOf(partitions) };
  }
}

/** The part of `query` before the page's cursor. So the marks of successive pages leave no gap. */
function coveredBy(page: DeliveredPage, query: ScanQuery): KeyBounds {
  const { from, to, reverse } = query;
  const rest = restAfter(page, query);
  if (rest === undefined || isEmptyRange(rest)) return { from, to };
  return reverse ? { from: rest.to ?? from, to } : { from, to: rest.from };
}

function restAfter({ items, more, passed }: DeliveredPage, query: ScanQuery): ScanQuery | undefined {
  if (passed !== undefined) return afterKey(query, passed);
  const last = more ? items.at(-1) : undefined;
  return last && (last.folder === undefined ? afterKey(query, last.key) : afterFolder(query, last.folder));
}
