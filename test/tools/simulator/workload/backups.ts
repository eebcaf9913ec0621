/**
 * A client that writes a sequence across the partitions, and one that takes backups meanwhile. Write n stores n under
 * key n mod `keyCount`, and starts only after write n - 1 was acknowledged. `findGap` checks each complete backup.
 */
import type { BackupRecord } from '../../../../src/api/backup/format.ts';
import type { TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import { anonymous } from '../../../../src/server/service/access.ts';
import type { BackupService } from '../../../../src/server/service/backup/backup-service.ts';
import { isRefusal } from '../../../../src/server/service/refusal.ts';
import { findGap } from '../checkers/backup-check.ts';
import type { SimTrace } from '../trace.ts';
import { Violation } from '../violation.ts';
import type { Network } from '../world/network.ts';
import type { SimNode } from '../world/sim-node.ts';
import { RetriedRequest, retryPauseMs, type AttemptOptions } from './attempt.ts';

export interface BackupClientsOptions extends AttemptOptions {
  readonly trace: SimTrace;
  readonly network: Pick<Network, 'clog'>;
  readonly violated: (error: unknown) => void;
  /** Receives the contents of each complete backup. */
  readonly onBackup: (source: string, entries: readonly TextEntry[]) => void;
}

interface TextEntry {
  readonly key: string;
  readonly value: string;
}

const keyCount = 8;
const keyPrefix = 'sequence-';
/** Between rounds, so that groups can quiesce. */
const restMs = 1200;
/** A round writes for this long on average before its backup starts, and then until it ends, up to `writesMax`. */
const leadMs = 100;
const writesMax = 40;
/** Some backups reach one node late, so that several writes fit between the holds of two leaders. */
const skewedShare = 0.5;
const skewMsMax = 100;
const backupsAtCutOff = 3;

export class BackupClients {
  /** Backups that were complete. */
  count = 0;
  readonly #options: BackupClientsOptions;
  #acknowledged = 0;
  /** The writer pauses once this many writes are acknowledged. */
  #target = 0;
  #isWriting = false;
  #started = false;
  /** The leader that was cut off last. The writer avoids it. */
  #cutOff: SimNode | undefined;
  #stopped = false;

  constructor(options: BackupClientsOptions) {
    this.#options = options;
  }

  start(): void {
    const { scheduler, random, nodes } = this.#options;
    this.#started = true;
    scheduler.after(random.exponential(restMs), () => {
      this.#resumeWriter();
      scheduler.after(random.exponential(leadMs), () => {
        if (this.#stopped) return;
        const node = random.pick(nodes);
        if (random.chance(skewedShare)) this.#skew(node);
        this.#backUp(node, () => {
          this.#target = 0;
          this.start();
        });
      });
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Asks a leader that was just cut off for backups, once the others may have replaced it and written. */
  focusOn(leader: SimNode): void {
    const { scheduler, random } = this.#options;
    if (!this.#started) return;
    this.#cutOff = leader;
    // A write that reached the old leader would wait there until it has stepped down.
    scheduler.after(random.between(200, 800), () => this.#resumeWriter());
    for (let count = 0; count < backupsAtCutOff; count += 1) {
      scheduler.after(random.between(600, 2500), () => {
        if (!this.#stopped) this.#backUp(leader, () => undefined);
      });
    }
  }

  #skew({ nodeId: from }: SimNode): void {
    const { scheduler, random, nodes, network } = this.#options;
    const to = random.pick(nodes).nodeId;
    const delayMs = random.between(0, skewMsMax);
    network.clog(from, to, delayMs);
    // Long enough to find the leaders and send the holds.
    scheduler.after(3 * delayMs, () => network.clog(from, to, 0));
  }

  #resumeWriter(): void {
    this.#target = this.#acknowledged + writesMax;
    if (!this.#isWriting) this.#write();
  }

  #backUp(node: SimNode, done: () => void): void {
    const { scheduler, random, trace, timeoutMs, violated } = this.#options;
    const backups = node.services()?.backups;
    if (backups === undefined) return done();
    const least = this.#acknowledged;
    // Short pauses often end before the confirmation.
    const pauseMs = Math.round(random.magnitude(10, 500));
    let isOver = false;
    const end = (result: readonly BackupRecord[] | string): void => {
      if (isOver) return;
      isOver = true;
      forget();
      trace.text(`backup ${typeof result === 'string' ? 'failed' : result.length}`);
      trace.note(() => `backup by ${node.nodeId}: ${typeof result === 'string' ? result : `${result.length} keys`}`);
      if (typeof result === 'string') return done();
      this.count += 1;
      const entries = result.map(({ key, value }) => ({ key: textOf(key), value: textOf(value) }));
      this.#options.onBackup(`the backup by ${node.nodeId} at ${Math.round(scheduler.now())} ms`, entries);
      const gap = findGap(sequenceIn(entries), { keyCount, least, most: this.#acknowledged + 1 });
      if (gap !== undefined) violated(new Violation('backups', `the backup by ${node.nodeId} ${gap}`));
      done();
    };
    const forget = node.onEnd(() => end(`${node.nodeId} stopped`));
    node.run(() => {
      scheduler.maySettlePromises();
      node.counted(readBackupAt(node, backups, { pauseMs, timeoutMs })).then(end, violated);
    });
  }

  /** Compares the key's previous value, so that a repeated or late write changes nothing. */
  #write(): void {
    const { scheduler, nodes } = this.#options;
    const number = this.#acknowledged;
    this.#isWriting = !this.#stopped && number < this.#target;
    if (!this.#isWriting) return;
    const key = Buffer.from(`${keyPrefix}${number % keyCount}`);
    const previous = number < keyCount ? undefined : Buffer.from(String(number - keyCount));
    const value = Buffer.from(String(number));
    const request: TransactionCommand = {
      type: 'transaction',
      compare: [{ key, exists: previous !== undefined, value: previous, revision: undefined, version: undefined }],
      then: [{ type: 'put', key, value, contentType: '', ttlMs: 0, conditions: unconditional }],
      otherwise: [],
    };
    const reachable = nodes.filter((node) => node !== this.#cutOff || nodes.length === 1);
    new RetriedRequest(this.#options, { request, idempotencyKey: undefined }, reachable, ({ type }) => {
      if (type === 'answered') this.#acknowledged += 1;
      scheduler.after(type === 'answered' ? 0 : retryPauseMs, () => this.#write());
    }).sendTo(undefined, 0);
  }
}

/** Resolves with all records of a backup, or with the reason why it failed. */
export async function readBackupAt(
  node: SimNode,
  backups: BackupService,
  { pauseMs, timeoutMs }: { readonly pauseMs?: number; readonly timeoutMs: number },
): Promise<readonly BackupRecord[] | string> {
  const deadlineAt = (node.admin()?.nowMs() ?? 0) + timeoutMs;
  const backup = await backups.start(anonymous, { credentials: false, pauseMs, deadlineAt, isWanted: () => true });
  if (isRefusal(backup)) return `${backup.code}: ${backup.detail}`;
  const records: BackupRecord[] = [];
  try {
    for await (const batch of backup.batches) records.push(...batch);
    backup.succeed();
  } catch (error) {
    // Any other error is a bug.
    if (!(error instanceof Error && error.message.startsWith('the backup failed'))) throw error;
  }
  return (await backup.ended) ?? records;
}

function sequenceIn(entries: readonly TextEntry[]): number[] {
  return entries.filter(({ key }) => key.startsWith(keyPrefix)).map(({ value }) => Number(value));
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
