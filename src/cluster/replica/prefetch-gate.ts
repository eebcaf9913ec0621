/**
 * Holds a request until storage has prefetched its keys, so that serving it does not block the event loop on the disk.
 * Nothing is held while gets are fast.
 *
 * Safety: the gate comes before admission, and passes on a write with its conditions. Leadership, locks and expiry are all
 * checked afterwards. Writes that name keys leave in order of arrival.
 */
import { asBuffer } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import { CommandFormatError, decodeCommand } from '../../core/kv/command.ts';
import { keyReads, type KeyRead } from '../../core/kv/key-reads.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Prefetcher } from '../../core/ports/storage.ts';
import { EntryKind, type Entry } from '../../core/raft/types.ts';
import type { Outcomes, ReplicaOutcome } from './outcomes.ts';
import type { ReadQuery, Waiting, WaitingRead } from './pending.ts';
import type { PeerStamp } from '../stamps/confirmers.ts';
import { queueSlotsFor } from './write/key-queues.ts';

export interface PrefetchGateOptions {
  readonly outcomes: Outcomes;
  readonly partition: PartitionId;
  readonly prefetcher: Prefetcher;
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  readonly leads: () => boolean;
  readonly reads: { add(read: WaitingRead<ReplicaOutcome>, stamp?: PeerStamp): void };
  readonly onFailure: (error: unknown) => void;
}

interface Held extends Waiting<ReplicaOutcome> {
  readonly admit: () => void;
  readonly cancelTimer: () => void;
}

interface HeldWrite extends Held {
  readonly slots: number;
  isReady: boolean;
}

/** As in the lock queue, so the held bodies total at most 64 MiB. */
export const writeSlotsMax = 2048;

export class PrefetchGate {
  readonly #options: PrefetchGateOptions;
  readonly #reads = new Set<Held>();
  /** In order of arrival. */
  readonly #writes: HeldWrite[] = [];
  #writeSlots = 0;

  constructor(options: PrefetchGateOptions) {
    this.#options = options;
  }

  get heldReads(): number {
    return this.#reads.size;
  }

  get heldWrites(): number {
    return this.#writes.length;
  }

  /** A read waits only for its own keys. It fails rather than block the event loop if the disk cannot keep up. */
  read(read: WaitingRead<ReplicaOutcome>, stamp?: PeerStamp): void {
    const { partition, prefetcher, clock, leads, reads, outcomes } = this.#options;
    if (!prefetcher.isActive || !leads()) return reads.add(read, stamp);
    const release = (): void => {
      if (this.#reads.delete(held)) this.#release(held);
    };
    const outcome = prefetcher.prefetch(partition, readsOfQuery(read.query), release);
    if (outcome === 'needless') return reads.add(read, stamp);
    if (outcome === 'full') return read.answer(outcomes.overloaded("too many reads are waiting for this node's disk"));
    const cancelTimer = clock.after(Math.max(0, Math.ceil(read.deadlineAt - clock.monotonicMs())), () => {
      if (this.#reads.delete(held)) read.answer(outcomes.notLeader());
    });
    const admit = (): void => reads.add(read, stamp);
    const held: Held = { deadlineAt: read.deadlineAt, answer: read.answer, admit, cancelTimer };
    this.#reads.add(held);
  }

  /**
   * A write also waits for the writes that are held before it, for at most half of its time. It is never refused here:
   * only admission knows whether an earlier attempt was applied. A command without keys is not held.
   */
  write<Write extends Waiting<ReplicaOutcome> & { readonly body: Buffer }>(
    write: Write,
    proceed: (write: Write) => void,
  ): void {
    const { partition, prefetcher, clock, leads } = this.#options;
    const { body, deadlineAt, answer } = write;
    const mayHold = (prefetcher.isActive || this.#writes.length > 0) && leads();
    const keys = mayHold ? readsOfCommand(body) : noReads;
    if (keys.length === 0) return proceed(write);
    const isReady =
      prefetcher.prefetch(partition, keys, () => {
        held.isReady = true;
        this.#releaseWrites();
      }) !== 'started';
    if (isReady && this.#writes.length === 0) return proceed(write);
    const cancelTimer = clock.after(this.#halfTimeMs(deadlineAt), () => this.#releaseWrites(held));
    const admit = (): void => proceed(write);
    const held: HeldWrite = { deadlineAt, answer, admit, cancelTimer, slots: queueSlotsFor(body), isReady };
    this.#writes.push(held);
    this.#writeSlots += held.slots;
    this.#releaseWrites();
  }

  /** Undefined if the key is not cold. Otherwise resolves once it is prefetched, or after half of the time left. */
  beforeStaleRead(key: Uint8Array, deadlineAt: number): Promise<void> | undefined {
    const { partition, prefetcher, clock } = this.#options;
    const read = { key, needsValue: true };
    if (!prefetcher.isCold(partition, read)) return undefined;
    return new Promise((resolve) => {
      const cancelTimer = clock.after(this.#halfTimeMs(deadlineAt), resolve);
      const end = (): void => (cancelTimer(), resolve());
      if (prefetcher.prefetch(partition, [read], end) !== 'started') end();
    });
  }

  isHeaderCold(key: Uint8Array): boolean {
    return this.#options.prefetcher.isCold(this.#options.partition, { key, needsValue: false });
  }

  /** A follower has appended these entries. Applying them does not wait, so that a busy pool cannot stall a replica. */
  appended(entries: readonly Entry[]): void {
    const { partition, prefetcher } = this.#options;
    if (!prefetcher.isActive) return;
    for (const { kind, body } of entries) {
      if (kind === EntryKind.command) prefetcher.prefetch(partition, readsOfCommand(body));
    }
  }

  stop(): void {
    const held = [...this.#reads, ...this.#writes.splice(0)];
    this.#reads.clear();
    this.#writeSlots = 0;
    for (const { cancelTimer, answer } of held) {
      cancelTimer();
      answer(this.#options.outcomes.notLeader());
    }
  }

  #halfTimeMs(deadlineAt: number): number {
    return Math.max(0, Math.floor((deadlineAt - this.#options.clock.monotonicMs()) / 2));
  }

  /** Releases the oldest writes while they are ready or too many, and all up to `overdue`. */
  #releaseWrites(overdue?: HeldWrite): void {
    const writes = this.#writes;
    if (overdue !== undefined) for (const write of writes.slice(0, writes.indexOf(overdue) + 1)) write.isReady = true;
    while (writes[0]?.isReady === true || this.#writeSlots > writeSlotsMax) {
      const write = writes.shift() as HeldWrite;
      this.#writeSlots -= write.slots;
      this.#release(write);
    }
  }

  /** Runs outside the drive loop, so it reports a corrupt record itself. */
  #release({ deadlineAt, answer, admit, cancelTimer }: Held): void {
    const { clock, outcomes, onFailure } = this.#options;
    cancelTimer();
    if (clock.monotonicMs() >= deadlineAt) return answer(outcomes.notLeader());
    try {
      admit();
    } catch (error) {
      onFailure(error);
      answer(outcomes.notLeader());
    }
  }
}

const noReads: readonly KeyRead[] = [];

function readsOfQuery(query: ReadQuery): readonly KeyRead[] {
  if (query.type === 'key') return [{ key: query.key, needsValue: true }];
  return query.type === 'collect' ? keyReads(query.share) : noReads;
}

/** A command that this version cannot decode fails when it is applied, if it ever is. */
function readsOfCommand(body: Uint8Array): readonly KeyRead[] {
  try {
    return keyReads(decodeCommand(asBuffer(body)).command);
  } catch (error) {
    if (error instanceof CommandFormatError) return noReads;
    throw error;
  }
}
