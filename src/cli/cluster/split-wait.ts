/** Waits for splits, for the flag `--wait`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describeAbandoned } from '../../api/texts/abandoned-splits.ts';
import type { AbandonedSplit, Partitioning, Store } from '../../client/connect.ts';
import { waitsForApplication } from '../../api/texts/split-delays.ts';
import { printNotice } from '../session/session.ts';
import { ProgressBar } from '../terminal/progress.ts';
import { Poller, pollMs } from './poller.ts';
import { finishCommand } from './split-lines.ts';

export interface AwaitedSplits {
  /** The first new partition in the command's plan. Later splits get higher ids. */
  readonly firstChild?: number | undefined;
  /** The command asked only for that split, so it waits for the others without failing with them. */
  readonly isSingle?: boolean;
  /** The count that the command asked for. Default: the cluster's target when the wait begins. */
  readonly count?: number | undefined;
  /** The cluster has just accepted a change from this command. */
  readonly followsChange?: boolean;
  /** The directory, if the store is embedded. */
  readonly directory?: string | undefined;
}

export type SplitsEnded =
  | { readonly type: 'finished'; readonly partitioning: Partitioning }
  | { readonly type: 'failed'; readonly reason: string };

/** Every split waits briefly, as for the first election of its child. */
const quietMs = 10_000;

/** Polls until the target is reached and the moved rows are deleted, or until that can no longer be expected. */
export async function awaitSplits(store: Store, awaited: AwaitedSplits): Promise<SplitsEnded> {
  const display = new SplitDisplay();
  const poller = new Poller({ hasResponse: awaited.followsChange === true, report: (text) => display.print(text) });
  const read = (): Promise<Partitioning> => poller.read(() => store.cluster.partitioning());
  const first = await read();
  try {
    for (let now = first; ; now = await read()) {
      const ended = endOf(awaited, { first, now }) ?? endlessDelay(awaited, now);
      if (ended !== undefined) return ended;
      display.update(now);
      await sleep(pollMs);
    }
  } finally {
    display.clear();
  }
}

function endOf(awaited: AwaitedSplits, { first, now }: Record<'first' | 'now', Partitioning>): SplitsEnded | undefined {
  const { firstChild = Infinity, isSingle = false, count: wanted = first.target } = awaited;
  const { count, target, splits, abandoned = [] } = now;
  const earlier = new Set(first.abandoned?.map(({ child }) => child));
  const isAwaited = ({ child }: AbandonedSplit): boolean =>
    isSingle ? child === firstChild : child >= firstChild || !earlier.has(child);
  const lost = abandoned.find(isAwaited);
  if (lost !== undefined) {
    const advice = lost.cause === 'disk' ? ' Free some space, then check "flotilla ops".' : '';
    return { type: 'failed', reason: `${describeAbandoned(lost)}.${advice}` };
  }
  if (splits.length > 0) return undefined;
  if (target < wanted && !isSingle) {
    return {
      type: 'failed',
      reason: `the remaining splits were cancelled: the target fell from ${wanted} to ${target}.`,
    };
  }
  // After another split was abandoned, the rest of the target is put off.
  const isPutOff = abandoned.some(({ child }) => !earlier.has(child));
  return count >= target || isPutOff ? { type: 'finished', partitioning: now } : undefined;
}

/** The store's host is a command that was not asked to split. */
function endlessDelay({ directory }: AwaitedSplits, now: Partitioning): SplitsEnded | undefined {
  if (directory === undefined || now.notice !== waitsForApplication) return undefined;
  return { type: 'failed', reason: `${now.notice}. To finish it now, run: ${finishCommand(now, directory)}` };
}

/** Shows the progress, and reports each new reason for waiting, and each notice, once. */
class SplitDisplay {
  readonly #progress = new ProgressBar({ label: 'Splitting', unit: 'partitions' });
  readonly #reported = new Set<string>();
  #shown = 0;

  update({ count, target, splits, blockedBy, notice }: Partitioning): void {
    if (notice !== undefined) this.#report(`note: ${notice}`);
    const lasting = splits.filter(({ since }) => Date.now() - since.getTime() > quietMs);
    for (const blockReason of [blockedBy, ...lasting.map((split) => split.blockedBy)]) {
      if (blockReason !== undefined) this.#report(`waiting: ${blockReason}`);
    }
    // A child counts once it serves, and pruning is the second half of its split.
    const done = splits.reduce((sum, { step, progress }) => sum + (progress - (step === 'copy' ? 0 : 1)) / 2, count);
    const rounded = Math.round(10 * done) / 10;
    this.#progress.total = target;
    this.#progress.add(rounded - this.#shown);
    this.#shown = rounded;
  }

  clear(): void {
    this.#progress.clear();
  }

  print(message: string): void {
    this.clear();
    printNotice(message);
  }

  #report(message: string): void {
    // Figures such as the free disk space change with every poll.
    const kind = message.replaceAll(/\b\d+/g, '');
    if (this.#reported.has(kind)) return;
    this.#reported.add(kind);
    this.print(message);
  }
}
