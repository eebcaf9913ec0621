/**
 * Carries out a partition's splits on its leader. docs/internals/splits.md teaches the protocol and argues its safety.
 *
 * `SplitHost` (`split-host.ts`) calls `runSplits` when this node leads a partition for which `hasSplitWork` is true.
 * This file chooses the next step, and the state machine (`core/kv/commands/split.ts`) accepts or refuses it.
 *
 * - `split` runs up to the commit point. `Copy` (`copy.ts`) fills the child from a scan (`old-rows.ts`) and a backlog
 *   (`changed-rows.ts`), and slows the writers that outrun it (`copy-meter.ts`). `rows.ts` selects the rows that the
 *   child inherits. `handOver` (`hand-over.ts`) then pauses writes and proposes `narrow`. If a disk is filling
 *   (`space.ts`), `giveUp` abandons the split instead.
 * - `complete` runs after the commit point. It opens the child, and deletes the moved rows with `prune.ts`.
 *   If a forced recovery has cost the child some loads, `refill` copies the rows again before the child opens.
 * - Both act through `Parent` (`parent.ts`), which repeats a step until it is applied: in the parent's own log, or in
 *   the child's through `ChildCalls` (`child-calls.ts`). `progress.ts` holds the status that operators see.
 *
 * Three exceptions end work early. `AttemptFailed` makes `withRetries` start the work again. The interruption of
 * `Parent.unless` ends work that is not wanted any more, such as the copy of a cancelled split. The end of the
 * leadership (`leadership.ts`) unwinds all of `runSplits`.
 *
 * Invariants:
 * - The next step follows from the partition's range record and the map alone, so any leader continues where the last
 *   one stopped. Only a copy starts again, because the rows that have changed during it are known only in memory.
 * - `open` is sent only when the applied range record shows `narrow`, so parent and child never serve the same key.
 * - A partition runs one split at a time, and deletes the moved rows of one child before it begins the next.
 */
import { featureLevels } from '../../core/feature-levels.ts';
import { waitsForApplication } from '../../api/texts/split-delays.ts';
import {
  hasAbandoned,
  hasChild,
  type ChildRecord,
  type MovedRows,
  type RangeRecord,
} from '../../core/kv/range-record.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { LiveMap } from '../map/live-map.ts';
import { Copy, type CopyTarget } from './copy.ts';
import { handOver } from './hand-over.ts';
import { AttemptFailed, type Parent } from './parent.ts';
import { awaitVoters, dropMovedRows } from './prune.ts';

type SplitMap = Pick<LiveMap, 'forming'>;

/** The delay after a failed attempt doubles up to the maximum, because each attempt reads the whole partition. */
const retryMsMin = 1000;
const retryMsMax = 60_000;

const delayPollMs = 200;

export function hasSplitWork(map: SplitMap, partition: PartitionId, range: RangeRecord): boolean {
  return range.moved !== undefined || plannedChild(map, partition, range) !== undefined;
}

function plannedChild(map: SplitMap, partition: PartitionId, range: RangeRecord): PartitionDescriptor | undefined {
  return map.forming.find(({ id, parent }) => parent === partition && !isDecided(range, id));
}

function isDecided(range: RangeRecord, child: PartitionId): boolean {
  return hasChild(range, child) || hasAbandoned(range, child);
}

/** Resolves when the partition has no planned child and no moved rows left. */
export async function runSplits(parent: Parent): Promise<void> {
  const { partition, replica } = parent.leadership;
  const { map, logger } = parent.ports;
  for (;;) {
    const { moved, children } = replica.range();
    const planned = plannedChild(map, partition, replica.range());
    if (moved !== undefined) {
      await withRetries(parent, () => complete(parent, children.at(-1) as ChildRecord, moved));
      logger.info({ partition }, 'split finished');
    } else if (planned !== undefined) {
      const isOver = (): boolean => isDecided(replica.range(), planned.id);
      logger.info({ partition }, 'splitting the partition');
      await parent.unless(isOver, () => split(parent, planned));
    } else {
      return;
    }
  }
}

async function withRetries(parent: Parent, attempt: () => Promise<void>): Promise<void> {
  for (let retryMs = retryMsMin; ; retryMs = Math.min(retryMsMax, 2 * retryMs)) {
    parent.status.restart();
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof AttemptFailed)) throw error;
      const { partition } = parent.leadership;
      parent.ports.logger.warn({ partition, cause: error.message, retryMs }, 'a split has to start its step again');
      parent.status.setBlockReason('step', error.message);
      // The failed attempt may have committed `narrow` after all. The check then skips the delay, because no partition
      // serves the moved range until the child is open.
      parent.check();
      await parent.wait(retryMs);
    }
  }
}

/** The steps up to the commit point, `narrow`. Gives up the copy if a node of the child runs short of space. */
async function split(parent: Parent, { id, from, to }: PartitionDescriptor): Promise<void> {
  const child = { partition: id, from, to, revision: Infinity };
  const isShort = (): boolean => parent.shortNode(id) !== undefined;
  // Safety: below this level the copy could not be given up. It waits for the application, which raises the level.
  while (parent.ports.levels.active() < featureLevels.splitCancel) {
    parent.status.delay = waitsForApplication;
    await parent.wait(delayPollMs);
  }
  await parent.measureSpace(id);
  if (await parent.unless(isShort, () => withRetries(parent, () => copyAndNarrow(parent, child)))) return;
  const fields = { partition: parent.leadership.partition, child: id, disk: parent.shortNode(id) };
  parent.ports.logger.warn(fields, 'giving up the copy of a split, because a disk is close to its reserve');
  await withRetries(parent, () => giveUp(parent, child));
}

/** Returns the space of the copy before a node reaches its reserve. No step of this needs free space. */
async function giveUp(parent: Parent, child: CopyTarget): Promise<void> {
  const range = parent.ports.map.created(parent.leadership.partition) as PartitionDescriptor;
  await parent.propose({ step: 'abandon', range, child: child.partition, cause: 'disk' });
}

async function copyAndNarrow(parent: Parent, child: CopyTarget): Promise<void> {
  for (;;) {
    parent.status.delay = parent.ports.copyDelay?.(child.partition);
    if (parent.status.delay === undefined) break;
    await parent.wait(delayPollMs);
  }
  const attempt = await parent.begin();
  // Once `begin` is applied, so are the entries of earlier attempts, and one of them may have narrowed the partition.
  // This is a second guard: `runSplits` interrupts every wait once the split is decided, including the one in `begin`.
  if (hasChild(parent.leadership.replica.range(), child.partition)) return;
  const copy = new Copy(parent, child, attempt);
  try {
    await copy.fill();
    await handOver(parent, copy);
  } finally {
    copy.end();
  }
}

/** The steps after the commit point: `open`, `release`, `drop` and `finish`. A new leader may repeat any of them. */
async function complete(parent: Parent, record: ChildRecord, moved: MovedRows): Promise<void> {
  const child = { ...record, partition: record.partition as PartitionId };
  if (!moved.isReleased) {
    const revisionBase = parent.leadership.replica.range().revisionBase + child.index;
    const open = ({ attempt, loads }: Pick<MovedRows, 'attempt' | 'loads'>) =>
      parent.send(child.partition, { step: 'open', attempt, loads, revisionBase });
    let opened = await open(moved);
    if (!opened.accepted) opened = await open(await refill(parent, child));
    if (!opened.accepted) throw new AttemptFailed('the child refused to open');
    await awaitVoters(parent, child.partition, opened.index);
    await parent.propose({ step: 'release', child: child.partition });
  }
  parent.status.restart();
  await dropMovedRows(parent);
  await parent.propose({ step: 'finish', child: child.partition });
}

/**
 * Fills the child again after it has refused `open`. That happens when a forced recovery has continued the child from a
 * replica that lacked loads. The parent still has the rows, because it has not released them.
 */
async function refill(parent: Parent, child: CopyTarget): Promise<Copy> {
  const copy = new Copy(parent, child, await parent.begin());
  try {
    await copy.fill();
    await copy.approach();
    await copy.sendChanges();
    return copy;
  } finally {
    copy.end();
  }
}
