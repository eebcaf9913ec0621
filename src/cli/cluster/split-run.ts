/** Runs `flotilla partition split`, `count` and `auto`. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Partitioning, PartitioningChange, Plan, Store } from '../../client/connect.ts';
import { printLines, printNotice, withStore } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';
import { Progress } from '../terminal/progress.ts';
import { usageExitCode } from '../terminal/report.ts';
import { explainOldNode, type ChangeFlags } from './run.ts';
import { partitioningLine, splitLines, splitPlanLines } from './split-lines.ts';

export interface SplitFlags extends ChangeFlags {
  readonly wait?: boolean;
}

const pollMs = 250;

export async function runSplit(partition: number, flags: SplitFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const plan = await store.cluster.splitPartition(partition, { dryRun: flags.dryRun === true }).catch(explainOldNode);
    await follow(store, plan, flags);
  });
}

/** Without a change, it shows the partition count. */
export async function runPartitioning(change: PartitioningChange | undefined, flags: SplitFlags): Promise<void> {
  if (change === undefined && flags.dryRun === true) {
    printNotice('--dry-run needs a change, as in: flotilla partition count 16 --dry-run');
    process.exitCode = usageExitCode;
    return;
  }
  await withStore(flags, async (store) => {
    if (change === undefined)
      return show(flags, await (flags.wait === true ? awaitSplits(store) : store.cluster.partitioning()));
    const plan = await store.cluster.setPartitions(change, { dryRun: flags.dryRun === true });
    await follow(store, plan, flags);
  });
}

async function follow(store: Store, plan: Plan, flags: SplitFlags): Promise<void> {
  const { splits = [] } = plan;
  const runsOn = flags.wait !== true && splits.length > 0 ? ['Follow progress with: flotilla ops'] : [];
  const end = flags.dryRun === true ? ['Dry run: nothing was changed.'] : runsOn;
  await printLines(flags, plan, [...splitPlanLines(splits), ...end]);
  if (end.length > 0) return;
  const partitioning = await (flags.wait === true ? awaitSplits(store) : store.cluster.partitioning());
  if (flags.json !== true) await show(flags, partitioning);
}

async function show(flags: SplitFlags, partitioning: Partitioning): Promise<void> {
  await printLines(flags, partitioning, [partitioningLine(partitioning), ...splitLines(partitioning.splits)]);
}

/** Polls until the target is reached and the moved rows are deleted. Each new obstacle is reported once. */
async function awaitSplits(store: Store): Promise<Partitioning> {
  const progress = new Progress({ label: 'Splitting', unit: 'partitions' });
  const reported = new Set<string | undefined>([undefined]);
  try {
    for (let shown = 0; ; await sleep(pollMs)) {
      const partitioning = await store.cluster.partitioning();
      const { count, target, splits, blockedBy } = partitioning;
      if (count >= target && splits.length === 0) return partitioning;
      if (!reported.has(blockedBy)) {
        progress.clear();
        printNotice(`waiting: ${escapeField(blockedBy ?? '')}`);
        reported.add(blockedBy);
      }
      // A child counts once it serves, and pruning is the second half of its split.
      const done = splits.reduce(
        (sum, { step, progress: share }) => sum + (share - (step === 'copy' ? 0 : 1)) / 2,
        count,
      );
      progress.total = target;
      progress.add(Math.round(10 * done) / 10 - shown);
      shown = Math.round(10 * done) / 10;
    }
  } finally {
    progress.clear();
  }
}
