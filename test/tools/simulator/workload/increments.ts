/**
 * A client that takes increments of what the other clients write. It reads each cut twice, in full and as the changes
 * since an earlier cut. Applied to that one, or to any in between, the changes must give the full backup.
 */
import type { BackupRecord } from '../../../../src/api/backup/format.ts';
import { fits, stepsBack, type Position } from '../../../../src/api/backup/position.ts';
import type { BackupBackend } from '../../../../src/server/service/backup/backup-service.ts';
import type { TakenCut } from '../../../../src/server/service/backup/running-backup.ts';
import type { ChangeCount } from '../../../../src/server/service/backup/messages.ts';
import { isRefusal, type Refusal } from '../../../../src/server/service/refusal.ts';
import { findDifference, type BackupContents } from '../checkers/increment-check.ts';
import type { SimTrace } from '../trace.ts';
import { Violation } from '../violation.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { AttemptOptions } from './attempt.ts';

export interface IncrementClientOptions extends AttemptOptions {
  readonly trace: SimTrace;
  readonly violated: (error: unknown) => void;
}

export interface CutContents extends BackupContents {
  /** The increment, or why there is none. Undefined if none was asked for. */
  readonly changes: readonly BackupRecord[] | Refusal | undefined;
}

const restMs = 400;
const earlierMax = 3;

export class IncrementClient {
  /** Increments that were checked. */
  count = 0;
  readonly #options: IncrementClientOptions;
  /** Oldest first. */
  #earlier: readonly BackupContents[] = [];
  #stopped = false;

  constructor(options: IncrementClientOptions) {
    this.#options = options;
  }

  start(): void {
    const { scheduler, random, nodes } = this.#options;
    scheduler.after(random.exponential(restMs), () => {
      if (!this.#stopped) this.#take(random.pick(nodes));
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  #take(node: SimNode): void {
    const { scheduler, random, timeoutMs, trace, violated } = this.#options;
    const backend = node.backups();
    if (backend === undefined) return this.start();
    const since = this.#earlier.length === 0 ? undefined : random.pick(this.#earlier);
    let isOver = false;
    const end = (result?: CutContents | Refusal): void => {
      if (isOver) return;
      isOver = true;
      forget();
      trace.text(`increment ${result === undefined || isRefusal(result) ? 'failed' : result.records.length}`);
      if (result !== undefined && !isRefusal(result)) this.#check(result, since);
      this.start();
    };
    const forget = node.onEnd(() => end());
    node.run(() => {
      scheduler.maySettlePromises();
      const deadlineAt = (node.admin()?.nowMs() ?? 0) + timeoutMs;
      node.counted(readCut(backend, { since: since?.position, deadlineAt })).then(end, violated);
    });
  }

  #check(cut: CutContents, since: BackupContents | undefined): void {
    const { changes, position: until } = cut;
    const earlier = this.#earlier;
    this.#earlier = [...earlier, cut].slice(-earlierMax);
    if (since === undefined || changes === undefined || isRefusal(changes)) return;
    this.count += 1;
    const isBetween = ({ position }: BackupContents): boolean =>
      fits(position, { since: since.position, until }) && !stepsBack(position, until);
    for (const base of earlier.filter((one) => one === since || isBetween(one))) {
      const difference = findDifference(base, changes, cut);
      if (difference !== undefined) this.#options.violated(new Violation('increments', `an increment ${difference}`));
    }
  }
}

/** Takes a cut, holds the log from there, and reads it in full and as an increment. */
export async function readCut(
  backend: BackupBackend,
  { since, deadlineAt, holdMs = 0 }: { since: Position | undefined; deadlineAt: number; holdMs?: number },
): Promise<CutContents | Refusal> {
  const cut = await backend.takeCut({ pauseMs: 200, deadlineAt, isWanted: () => true });
  if (isRefusal(cut)) return cut;
  try {
    const { marks, partitions } = cut;
    backend.holdLog(marks, holdMs);
    const counts = since && (await cut.findChanges(since.marks));
    const changes = counts === undefined || isRefusal(counts) ? counts : await readAll(cut, counts, true);
    const records = await readAll(cut, partitions, false);
    return isRefusal(records) ? records : { position: { clusterId: '', takenAtMs: 0, marks }, records, changes };
  } finally {
    cut.release();
  }
}

async function readAll(
  cut: TakenCut,
  counts: readonly ChangeCount[],
  changes: boolean,
): Promise<BackupRecord[] | Refusal> {
  const records: BackupRecord[] = [];
  for (const { partition } of counts) {
    for (let from: Uint8Array | null = Buffer.alloc(0); from !== null;) {
      const page = await cut.page(partition, from, changes);
      if (isRefusal(page)) return page;
      records.push(...page.records);
      from = page.next;
    }
  }
  return records;
}
