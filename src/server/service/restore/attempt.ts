/**
 * One attempt to restore a backup, or to abort a restore: the order of the steps (`core/kv/commands/restore.ts`) across
 * the partitions. All its durable state is in the partitions, so any node can run the next attempt.
 *
 * The first data partition is the coordinator. It is closed first and opened last, and it holds the commit decision.
 *
 * Safety:
 * - An attempt's number is the revision of an entry that it wrote to the coordinator when it arrived (`arrivals.ts`), so
 *   it is unique and above all earlier ones. Closing the coordinator stops every earlier attempt from beginning or
 *   committing, and closing another partition stops their steps there. An abort consists of such steps too. So an
 *   earlier attempt can neither write into a later one, nor clear or open its partitions.
 * - Nothing is imported until all partitions are closed, and a partition closes only while it is empty. So a closed
 *   partition holds only imported keys, and clearing it destroys no client's write.
 * - A partition is cleared before it loads, so it holds the keys of one attempt, and therefore of one file.
 * - A partition opens with keys only after the commit, which follows the file's checksum and the seal of all
 *   partitions. No attempt can close a committed coordinator, so nothing is cleared once a client may have seen it.
 */
import { assert } from '../../../base/assert.ts';
import { successor } from '../../../base/bytes.ts';
import { metadataPartition } from '../../../cluster/map/records.ts';
import type { ImportedKey } from '../../../core/kv/commands/restore.ts';
import { isRestoring } from '../../../core/kv/restore-record.ts';
import type { RestoreResult } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import { blocked } from './backend.ts';
import { inEach, superseded, type RestoreSteps } from './steps.ts';

export interface PartitionState extends RestoreResult {
  readonly partition: PartitionId;
}

/** The states of all data partitions, the coordinator first. */
export type PartitionStates = readonly [PartitionState, ...PartitionState[]];

export async function survey(steps: RestoreSteps, partitions: readonly PartitionId[]): Promise<PartitionStates> {
  const [coordinator, ...others] = await inEach(partitions, async (partition) => ({
    partition,
    ...(await steps.send(partition, 0, { step: 'inspect' })),
  }));
  assert(coordinator !== undefined, 'a cluster has a data partition');
  return [coordinator, ...others];
}

export function holdsData({ record, keys }: PartitionState): boolean {
  return !isRestoring(record) && keys > 0;
}

/** The lowest generation that the partition can load in. */
export function nextGeneration({ record, generation }: PartitionState): number {
  return isRestoring(record) ? Math.max(generation, record.servedGeneration + 1) : generation + 1;
}

/**
 * Opens all partitions of a committed attempt. A refusal is ignored: it means that another caller has opened the
 * partition, and a later attempt has reached it since.
 */
export async function openCommitted(
  steps: RestoreSteps,
  [coordinator, ...others]: PartitionStates,
  attempt: number,
): Promise<void> {
  await inEach(others, ({ partition }) => steps.send(partition, attempt, { step: 'open' }));
  await steps.send(coordinator.partition, attempt, { step: 'open' });
}

export class RestoreAttempt {
  readonly #steps: RestoreSteps;
  readonly #number: number;
  /** The state of each partition after its `close` step. */
  readonly states: PartitionStates;

  /** Closes every partition that holds no client's data, taking over from any earlier attempt. */
  static async begin(
    steps: RestoreSteps,
    [coordinator, ...others]: PartitionStates,
    number: number,
  ): Promise<RestoreAttempt> {
    const close = async ({ partition }: PartitionState): Promise<PartitionState> => {
      const state = { partition, ...(await steps.send(partition, number, { step: 'close' })) };
      if (state.record.attempt !== number) throw superseded();
      return state;
    };
    const first = await close(coordinator);
    return new RestoreAttempt(steps, number, [first, ...(await inEach(others, close))]);
  }

  private constructor(steps: RestoreSteps, number: number, states: PartitionStates) {
    this.#steps = steps;
    this.#number = number;
    this.states = states;
  }

  /** False if a partition could not be closed because it held data. */
  get closedAll(): boolean {
    return this.states.every(({ accepted }) => accepted);
  }

  /** Deletes what was imported, and opens the partitions again. */
  async abort(): Promise<void> {
    const [coordinator, ...others] = this.states;
    const reopen = async (state: PartitionState): Promise<void> => {
      if (!state.accepted) return;
      await this.#clear(state);
      await this.#steps.require(state.partition, this.#number, { step: 'open' });
    };
    await inEach(others, reopen);
    await reopen(coordinator);
  }

  /** Makes all partitions ready for imports. Requires `closedAll`. */
  async load(generation: number): Promise<void> {
    const steps = this.#steps;
    // Safety: forced recovery continues above the map's generation when it finds no replica that knows a higher one.
    await steps.retry(metadataPartition, (deadlineAt) => steps.backend.recordGeneration(generation, deadlineAt));
    await inEach(this.states, async (state) => {
      await this.#clear(state);
      await steps.retry(state.partition, (deadlineAt) => this.#tryToLoad(state.partition, generation, deadlineAt));
    });
  }

  import(partition: PartitionId, records: readonly ImportedKey[]): Promise<void> {
    return this.#steps.require(partition, this.#number, { step: 'import', records });
  }

  /** Call it only when the whole file has been verified, and every import has been acknowledged. */
  async seal(backupId: string): Promise<void> {
    const step = { step: 'seal', backupId } as const;
    await inEach(this.states, ({ partition }) => this.#steps.require(partition, this.#number, step));
  }

  /** Call it only after `seal`. */
  async commit(): Promise<void> {
    const [coordinator] = this.states;
    const number = this.#number;
    const steps = this.#steps.unstoppable();
    const { record } = await steps.send(coordinator.partition, number, { step: 'commit' });
    // A repeated commit may find that another caller has already opened the partitions.
    if (record.attempt !== number) throw superseded();
    await openCommitted(steps, this.states, number);
  }

  async #clear({ partition, keys: count }: PartitionState): Promise<void> {
    const steps = this.#steps;
    const attempt = this.#number;
    let from: Uint8Array | undefined = count === 0 ? undefined : Buffer.alloc(0);
    while (from !== undefined) {
      const start: Uint8Array = from;
      const { keys, more } = await steps.retry(partition, (deadlineAt) =>
        steps.backend.leftovers(start, { partition, attempt, deadlineAt }),
      );
      await steps.require(partition, attempt, { step: 'clear', keys });
      const last = keys.at(-1);
      from = more && last !== undefined ? successor(last) : undefined;
    }
  }

  async #tryToLoad(partition: PartitionId, generation: number, deadlineAt: number): Promise<{ readonly type: string }> {
    const { backend } = this.#steps;
    const attempt = this.#number;
    const raised = await backend.raiseGeneration(generation, { partition, attempt, deadlineAt });
    if (raised.type === 'blocked') return raised;
    const result = await backend.step(partition, { type: 'restore', attempt, step: 'load', generation }, deadlineAt);
    if (result.type === 'blocked' || result.accepted) return result;
    if (result.record.attempt !== attempt) throw superseded();
    // The leader changed before the new generation was committed.
    return blocked(`it is in generation ${result.generation} and has ${result.keys} keys`);
  }
}
