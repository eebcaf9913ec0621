/** The operator's two calls. Each resolves with undefined if its node was down or died, or the response was lost. */
import type { BackupSummary, BackupVisitor } from '../../../../../src/api/backup/reader.ts';
import { anonymous } from '../../../../../src/server/service/access.ts';
import { isRefusal, refusal, type Refusal } from '../../../../../src/server/service/refusal.ts';
import type { Restored, RestoreService } from '../../../../../src/server/service/restore/restore-service.ts';
import type { Random } from '../../random.ts';
import { call } from '../../workload/client.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { World } from '../../world/world.ts';
import { summaryOf, type BackupFile } from './files.ts';

export interface Upload {
  readonly file: BackupFile;
  /** The longest pause before each part of the file. */
  readonly pauseMsMax: number;
  /** The time after which the caller closes its connection. */
  readonly leavesAfterMs: number;
}

/** The operator does not give up by itself. Each step has a time limit, so a call ends. */
const waitMs = 3_600_000;
const recordsPerPart = 6;

export class RestoreCalls {
  /** The node of each call that it has begun and not ended, whether or not the caller still waits. */
  readonly running: SimNode[] = [];
  readonly #world: World;
  readonly #random: Random;

  constructor(world: World, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  restore(node: SimNode, upload: Upload): Promise<Restored | Refusal | undefined> {
    const { scheduler } = this.#world;
    const leavesAt = scheduler.now() + upload.leavesAfterMs;
    const isWanted = (): boolean => scheduler.now() < leavesAt;
    const { id, generation: sourceGeneration } = upload.file.header;
    const generation = this.#random.chance(0.2) ? sourceGeneration + this.#random.whole(1, 3) : undefined;
    const read = (visitor: BackupVisitor): Promise<BackupSummary | Refusal> =>
      this.#send(node, upload, visitor, isWanted);
    return this.#call(node, `restore of ${id}`, (restores) =>
      restores.restore(anonymous, { read, generation, credentials: false, pauseTtls: true, isWanted }),
    );
  }

  abort(node: SimNode): Promise<{ readonly aborted: boolean } | Refusal | undefined> {
    return this.#call(node, 'abort of a restore', (restores) => restores.abort(anonymous));
  }

  async #call<Result extends object>(
    node: SimNode,
    what: string,
    send: (restores: RestoreService) => Promise<Result | Refusal>,
  ): Promise<Result | Refusal | undefined> {
    const { trace } = this.#world;
    const run = async (): Promise<Result | Refusal | undefined> => {
      const restores = node.services()?.restores;
      if (restores === undefined) return undefined;
      this.running.push(node);
      let isRunning = true;
      const ended = (): void => {
        if (isRunning) this.running.splice(this.running.indexOf(node), 1);
        isRunning = false;
      };
      node.onEnd(ended);
      return send(restores).finally(ended);
    };
    trace.note(() => `${what} is sent to ${node.nodeId}`);
    const outcome = await call({ ...this.#world, random: this.#random }, { node, waitMs, run });
    trace.text(`${what} ${outcome === undefined ? 'lost' : isRefusal(outcome) ? outcome.code : 'done'}`);
    trace.note(() => `${what} at ${node.nodeId}: ${JSON.stringify(outcome)}`);
    return outcome;
  }

  async #send(
    node: SimNode,
    { file, pauseMsMax }: Upload,
    visitor: BackupVisitor,
    isWanted: () => boolean,
  ): Promise<BackupSummary | Refusal> {
    const { starts } = node;
    // A part reaches neither a paused process nor a later one.
    const nextPart = (): Promise<void> =>
      new Promise((resolve) => {
        this.#world.scheduler.after(this.#random.magnitude(0.1, pauseMsMax), () => {
          if (node.starts === starts) node.run(resolve);
        });
      });
    await nextPart();
    await visitor.onHeader?.(file.header);
    for (let from = 0; from < file.records.length; from += recordsPerPart) {
      await nextPart();
      if (!isWanted()) return refusal('restore_failed', 'The upload broke off.');
      await visitor.onRecords?.(file.records.slice(from, from + recordsPerPart));
    }
    await nextPart();
    return file.isIntact ? summaryOf(file) : refusal('invalid_backup', 'The checksum is wrong.');
  }
}
