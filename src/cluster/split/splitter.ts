/**
 * Carries out a partition's splits on its leader. docs/internals/splits.md has the protocol and its safety argument.
 *
 * The next step follows from the partition's range record and the map alone, so any leader continues where the last one
 * stopped. Only a copy starts again, because the rows that have changed during it are known only in memory.
 */
import type { ChildRecord, MovedRows, RangeRecord } from '../../core/kv/range-record.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { LiveMap } from '../map/live-map.ts';
import { Copy, type CopyTarget } from './copy.ts';
import { handOver } from './hand-over.ts';
import { AttemptFailed, type Parent } from './parent.ts';
import { awaitVoters, dropMovedRows } from './prune.ts';

export type SplitMap = Pick<LiveMap, 'forming' | 'created'>;

/** The delay after a failed attempt doubles up to the maximum, because each one reads the whole partition. */
const retryMsMin = 1000;
const retryMsMax = 60_000;

export function hasSplitWork(map: SplitMap, partition: PartitionId, range: RangeRecord): boolean {
  return range.moved !== undefined || plannedChild(map, partition, range) !== undefined;
}

function plannedChild(map: SplitMap, partition: PartitionId, range: RangeRecord): PartitionDescriptor | undefined {
  return map.forming.find(({ id, parent }) => parent === partition && !hasChild(range, id));
}

export function hasChild({ children }: RangeRecord, child: PartitionId): boolean {
  return children.some(({ partition }) => partition === child);
}

/** Resolves when nothing is left to do. */
export async function runSplits(parent: Parent, map: SplitMap): Promise<void> {
  const { partition, replica } = parent.leadership;
  for (let retryMs = retryMsMin; hasSplitWork(map, partition, replica.range());) {
    const range = replica.range();
    const planned = plannedChild(map, partition, range);
    parent.status.progress = 0;
    try {
      if (range.moved !== undefined) await complete(parent, map, range.children.at(-1) as ChildRecord, range.moved);
      else if (planned !== undefined) await split(parent, map, planned);
    } catch (error) {
      if (!(error instanceof AttemptFailed)) throw error;
      parent.status.blockedBy = error.message;
      // A range that was handed over has no owner until its child is open.
      if (range.moved !== undefined || replica.range().moved === undefined) await parent.wait(retryMs);
      retryMs = Math.min(retryMsMax, 2 * retryMs);
    }
  }
}

async function split(parent: Parent, map: SplitMap, { id, from, to }: PartitionDescriptor): Promise<void> {
  const attempt = await begin(parent, map);
  // Safety: the entries of earlier leaders are applied now, and one of them may have narrowed the partition.
  if (hasChild(parent.leadership.replica.range(), id)) return;
  const copy = new Copy(parent, { partition: id, from, to, revision: Infinity }, attempt);
  try {
    await copy.fill();
    await handOver(parent, copy);
  } finally {
    copy.end();
  }
}

/** Returns the number of a new attempt, which exceeds those of all earlier leaders. */
async function begin(parent: Parent, map: SplitMap): Promise<number> {
  const range = map.created(parent.leadership.partition) as PartitionDescriptor;
  const { accepted, revision } = await parent.propose({ step: 'begin', range });
  if (!accepted) throw new AttemptFailed('the partition is closed for a restore, or not open yet');
  return revision;
}

/** The steps after the point of no return. */
async function complete(parent: Parent, map: SplitMap, record: ChildRecord, moved: MovedRows): Promise<void> {
  const child = { ...record, partition: record.partition as PartitionId };
  if (!moved.isReleased) {
    const revisionBase = parent.leadership.replica.range().revisionBase + child.index;
    const open = ({ attempt, loads }: Pick<MovedRows, 'attempt' | 'loads'>) =>
      parent.send(child.partition, { step: 'open', attempt, loads, revisionBase });
    let opened = await open(moved);
    if (!opened.accepted) opened = await open(await refill(parent, map, child));
    if (!opened.accepted) throw new AttemptFailed('the child refused to open');
    await awaitVoters(parent, child.partition, opened.index);
    await parent.propose({ step: 'release', child: child.partition });
  }
  await dropMovedRows(parent);
  await parent.propose({ step: 'finish', child: child.partition });
}

/** A forced recovery has continued the child from a replica that lacked rows. The parent still has them. */
async function refill(parent: Parent, map: SplitMap, child: CopyTarget): Promise<Copy> {
  const copy = new Copy(parent, child, await begin(parent, map));
  try {
    await copy.fill();
    await copy.approach();
    await copy.sendChanges();
    return copy;
  } finally {
    copy.end();
  }
}
