/** One partition of a cut, on its leader: held, then confirmed, then read page by page. */
import type { BackupRecord } from '../../../api/backup/format.ts';
import { ownsKey } from '../../../core/kv/range-record.ts';
import { isExpired, type StateWrite } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { StateView } from '../../../core/ports/storage.ts';
import type { Replica } from '../../../cluster/replica/replica.ts';
import type { HeldState, OnHeld } from '../../../cluster/replica/write/write-hold.ts';
import {
  failed,
  type ChangesUnknown,
  type CommittedShare,
  type LogMark,
  type BackupPage,
  type BackupPageLimits,
  type PartitionCut,
  type SourceFailure,
} from './messages.ts';
import { changedKeys, changesPage, type ChangeBudget, type ChangeSources } from './partition-changes.ts';

export type CutReplica = Pick<Replica, 'partition' | 'writeHold' | 'read' | 'changes' | 'isStopped'>;

/** Takes over the views of a cut for readers, which has none of its own. */
export interface CutReaders {
  /** Called in the held state, once it is confirmed. `amendments` belong in every view. */
  readonly openViews: (held: HeldState, amendments: readonly StateWrite[]) => void;
}

export class HeldPartition {
  /** Resolves at the latest when writes resume. */
  readonly held: Promise<CommittedShare[] | SourceFailure>;
  readonly #replica: CutReplica;
  readonly #resume: (() => void) | undefined;
  #settle: (result: CommittedShare[] | SourceFailure) => void = () => undefined;
  readonly #readers: CutReaders | undefined;
  #state: HeldState | undefined;
  /** Opened when a backup's cut is confirmed. */
  #view: StateView | undefined;
  /** Set once the cut is confirmed. */
  #sources: Omit<ChangeSources, 'isReadable'> | undefined;
  #changed: readonly string[] | undefined;

  /** Pauses the partition's writes. */
  constructor(replica: CutReplica, readers?: CutReaders) {
    this.#replica = replica;
    this.#readers = readers;
    this.held = new Promise((resolve) => (this.#settle = resolve));
    const onHeld: OnHeld = (state) => {
      this.#state = state;
      if (state === undefined) return this.#settle(failed('not_leader'));
      this.#settle(
        state.commits.flatMap(({ id, decision: { branch, participants } }) =>
          participants.map(({ partition, revision }) => ({
            step: 'finish',
            partition: partition as PartitionId,
            id,
            revision,
            branch,
          })),
        ),
      );
    };
    this.#resume = replica.writeHold.begin(onHeld, readers && (() => this.resumeWrites()));
    if (this.#resume === undefined) this.#settle(failed('contended'));
  }

  resumeWrites(): void {
    this.#resume?.();
    this.#settle(failed('slow'));
  }

  /**
   * Checks that the group has committed nothing since the state was captured, then resumes writes.
   *
   * Safety: this must be a linearizable read. A deposed leader's own state is unchanged while its successor commits.
   * It must not wait for intents, whose finishing entries are being held.
   */
  confirm(shares: readonly CommittedShare[], deadlineAt: number): Promise<PartitionCut | SourceFailure> {
    const { partition } = this.#replica;
    return new Promise((resolve) => {
      this.#replica.read({ type: 'point', ignoresIntents: true }, deadlineAt, (now) => {
        this.resumeWrites();
        if (now.type !== 'point') return resolve(failed(now.type === 'restoring' ? now.type : 'not_leader'));
        const held = this.#state;
        if (now.point.generation !== held?.point.generation || now.point.index !== held.point.index)
          return resolve(failed('changed'));
        const { writes, state } = held.finish(shares.filter((share) => share.partition === partition));
        if (this.#readers === undefined) {
          this.#view = held.openView();
          this.#view.amend(writes);
        } else this.#readers.openViews(held, [...held.keepLockedKeys(), ...writes]);
        const { keys, bytes, expiring } = state;
        const log = this.#replica.changes;
        this.#sources = { held, amendments: writes, hasExpiring: expiring > 0, log };
        const { logTime } = this.#readers === undefined ? held : held.position();
        const mark = { index: now.point.index, fingerprint: log.fingerprintAt(held.point) ?? 0, logTime };
        const children = held.range.children.map((child) => child.partition as PartitionId);
        const cut = {
          partition,
          generation: now.point.generation,
          index: held.range.revisionBase + now.point.index,
          keys,
          bytes,
          mark,
        };
        resolve(children.length === 0 ? cut : { ...cut, children });
      });
    });
  }

  /** Rejects if storage fails. The replica may have stopped leading, or have left this node, since the cut. */
  async page(from: Uint8Array, limits: BackupPageLimits): Promise<BackupPage | SourceFailure> {
    const view = this.#view;
    if (this.#state === undefined || view === undefined) return failed('gone');
    const { logTime, range } = this.#state;
    const { values, moreAfter } = await view.values({
      from,
      to: undefined,
      reverse: false,
      keysOnly: false,
      ...limits,
    });
    // A key that has moved to a child counts as expired here.
    const live = values.filter(({ key, record }) => !isExpired(record, logTime) && ownsKey(range, key));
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

  /** Resolves with the number of keys that `changesPage` then returns. Rejects like `page`. */
  async findChanges(since: LogMark, budget: ChangeBudget): Promise<number | ChangesUnknown | SourceFailure> {
    const isReadable = (): boolean => this.#state !== undefined && !this.#replica.isStopped;
    if (this.#sources === undefined || !isReadable()) return failed('gone');
    const changed = await changedKeys({ ...this.#sources, isReadable }, since, budget);
    if (!isReadable()) return failed('gone');
    if ('cause' in changed) return changed;
    this.#changed = changed;
    return changed.length;
  }

  async changesPage(from: Uint8Array, limits: BackupPageLimits): Promise<BackupPage | SourceFailure> {
    const view = this.#view;
    if (this.#state === undefined || view === undefined || this.#changed === undefined) return failed('gone');
    return changesPage({ view, logTime: this.#state.logTime }, this.#changed, { from, ...limits });
  }

  close(): void {
    this.resumeWrites();
    this.#view?.close();
    this.#state = undefined;
  }
}
