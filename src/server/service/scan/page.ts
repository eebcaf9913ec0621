/** One page of a scan, as `readPage` returns it. */
import type { ChangePoint } from '../../../cluster/replica/change-log.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Refusal } from '../refusal.ts';
import type { ScanMark } from './mark.ts';
import type { ScanItem } from './merge.ts';

export interface DeliveredPage {
  readonly type: 'page';
  readonly items: readonly ScanItem[];
  /** The range may have keys after the last item.  */
  readonly more: boolean;
  /** Set if the page ends among expired keys. The next one starts after this key. */
  readonly passed?: Uint8Array | undefined;
  /** The page shows one instant. */
  readonly isInstant?: true;
  /** The id with which to read the rest at the same instant. See `AtInstant.hold`. */
  readonly snapshot?: string | undefined;
  readonly mark?: ScanMark;
  /** With `mark`: the page comes from a single read of one partition. */
  readonly isOneRead?: boolean;
  /** With `mark`: where each partition was read. */
  readonly spans?: ReadSpans;
}

export type PageOutcome = DeliveredPage | { readonly type: 'failed'; readonly outcome: KvOutcome } | Refusal;

/** The positions of a page's first and last read from one partition. */
export interface ReadSpan {
  readonly first: ChangePoint | undefined;
  readonly last: ChangePoint | undefined;
}

export type ReadSpans = ReadonlyMap<PartitionId, ReadSpan>;
