/** One partition of a cut, on its leader: held, then confirmed, then read page by page. */
import type { BackupRecord } from '../../backup/format.ts';
import { isDue } from '../../kv/types.ts';
import type { Replica } from '../../replica/replica.ts';
import type { HeldState } from '../../replica/write/write-hold.ts';
import { failed, type Page, type PartitionCut, type SourceFailure } from './messages.ts';

export type CutReplica = Pick<Replica, 'partition' | 'writeHold' | 'read'>;

export interface PageLimits {
  readonly limit: number;
  readonly bytesMax: number;
}

export class HeldPartition {
  /** Resolves at the latest when writes resume. */
  readonly held: Promise<PartitionCut | SourceFailure>;
  readonly #replica: CutReplica;
  readonly #resume: (() => void) | undefined;
  #settle: (result: PartitionCut | SourceFailure) => void = () => undefined;
  #state: HeldState | undefined;

  /** Pauses the partition's writes. */
  constructor(replica: CutReplica) {
    this.#replica = replica;
    this.held = new Promise((resolve) => (this.#settle = resolve));
    this.#resume = replica.writeHold.begin((state) => {
      this.#state = state;
      if (state === undefined) return this.#settle(failed('not_leader'));
      const { point, machineState } = state;
      const { keys, bytes } = machineState;
      this.#settle({ partition: replica.partition, generation: point.incarnation, index: point.index, keys, bytes });
    });
    if (this.#resume === undefined) this.#settle(failed('contended'));
  }

  resumeWrites(): void {
    this.#resume?.();
    this.#settle(failed('slow'));
  }

  /**
   * Checks that the group has committed nothing since the state was captured, then resumes writes.
   *
   * Safety: this must be a linearizable read. A deposed leader's own state stands still while its successor commits.
   */
  confirm(deadlineAt: number): Promise<SourceFailure | undefined> {
    const held = this.#state?.point;
    return new Promise((resolve) => {
      this.#replica.read({ type: 'point' }, deadlineAt, (now) => {
        this.resumeWrites();
        if (now.type !== 'point') return resolve(failed(now.type === 'restoring' ? now.type : 'not_leader'));
        resolve(now.incarnation === held?.incarnation && now.index === held.index ? undefined : failed('changed'));
      });
    });
  }

  /** Rejects if storage fails. The replica may have stopped leading, or have left this node, since the cut. */
  async page(from: Uint8Array, limits: PageLimits): Promise<Page | SourceFailure> {
    if (this.#state === undefined) return failed('gone');
    const { view, logTime } = this.#state;
    const { values, moreAfter } = await view.values({
      from,
      to: undefined,
      reverse: false,
      keysOnly: false,
      ...limits,
    });
    const live = values.filter(({ record }) => !isDue(record, logTime));
    // Restored without its lease, such a key would never go away.
    const leased = await view.leased(live);
    const records: BackupRecord[] = [];
    for (const one of live) {
      if (leased.has(one)) continue;
      const { key, record } = one;
      const { value, contentType, expiresAt } = record;
      records.push({ key, value, contentType, ttlMs: expiresAt === 0 ? 0 : expiresAt - logTime });
    }
    const next = moreAfter === undefined ? null : Buffer.concat([moreAfter, Buffer.of(0)]);
    return { type: 'page', records, expired: values.length - live.length, leased: leased.size, next };
  }

  close(): void {
    this.resumeWrites();
    this.#state?.view.close();
    this.#state = undefined;
  }
}
