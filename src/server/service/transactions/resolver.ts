/**
 * Completes transactions: for their coordinator after the decision, and for a leader whose records are overdue. Every
 * step here is idempotent, and one that fails is repeated when the record is overdue again.
 */
import { sleep } from '../../../base/clock.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { Account } from '../../../cluster/scheduler/account.ts';
import { encodeCommand } from '../../../core/kv/command.ts';
import type { TwoPhaseStep } from '../../../core/kv/commands/two-phase-codec.ts';
import type { Decision, TransactionId, TransactionRecord } from '../../../core/kv/intents.ts';
import type { CommandResult, Dedup } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';

type Settled = Extract<KvOutcome, { type: 'done' }> & { readonly result: Extract<CommandResult, { type: 'settled' }> };

interface StepOptions {
  readonly account?: Account | undefined;
  readonly deadlineAt?: number | undefined;
  readonly dedup?: Dedup | undefined;
  readonly failOnStall?: boolean | undefined;
}

/** Finished transactions are collected for this long, and forgotten in one entry per home. No client waits for it. */
const forgetDelayMs = 250;
const forgetIdsMax = 1000;

export class Resolver {
  readonly #ports: ServicePorts;
  /** The batch that is being collected. */
  #finished: TransactionId[] = [];

  constructor(ports: ServicePorts) {
    this.#ports = ports;
  }

  /** Sends a step once. */
  send(partition: number, step: TwoPhaseStep, options: StepOptions = {}): Promise<KvOutcome> {
    const { deadlineAt = this.#deadline(), dedup, failOnStall, account } = options;
    const body = encodeCommand({ type: 'two_phase', ...step }, dedup);
    const request = { type: 'write', partition: partition as PartitionId, body, failOnStall } as const;
    return this.#ports.backend.execute(request, { route: 'forward', hops: 0, deadlineAt, account });
  }

  /** Safety: only the home's log decides. A participant that released its intent alone could tear a commit. */
  async resolve(partition: number, record: TransactionRecord): Promise<void> {
    const { id } = record;
    if (record.type === 'commit') return this.finish(id, record.decision);
    const settled = (await this.#abortUnlessCommitted(id))?.result;
    if (settled === undefined || partition === id.home) return;
    const decision = settled.state === 'committed' ? settled.decision : undefined;
    const revision = decision?.participants.find((one) => one.partition === partition)?.revision;
    // A home without a record never committed, or has forgotten a transaction that this partition has finished.
    if (decision === undefined || revision === undefined) await this.send(partition, { step: 'abort', id });
    else await this.send(partition, { step: 'finish', id, revision, branch: decision.branch });
  }

  /** For a coordinator whose decision may not have been applied. Undefined if the home did not respond. */
  async conclude(id: TransactionId, partitions: readonly number[], deadlineAt?: number): Promise<Settled | undefined> {
    const settled = await this.#abortUnlessCommitted(id, deadlineAt);
    if (settled?.result.state === 'committed') void this.finish(id, settled.result.decision);
    else if (settled !== undefined) void this.release(id, partitions);
    return settled;
  }

  async #abortUnlessCommitted(id: TransactionId, deadlineAt?: number): Promise<Settled | undefined> {
    const outcome = await this.send(id.home, { step: id.serial === undefined ? 'abort' : 'fence', id }, { deadlineAt });
    return outcome.type === 'done' && outcome.result.type === 'settled'
      ? { ...outcome, result: outcome.result }
      : undefined;
  }

  /** Safety: the caller knows that the transaction can never commit. */
  async release(id: TransactionId, partitions: readonly number[]): Promise<void> {
    await Promise.all(partitions.map((partition) => this.send(partition, { step: 'abort', id })));
  }

  /** Safety: the decision is forgotten only after every participant has confirmed, never because of its age. */
  async finish(id: TransactionId, { branch, participants }: Decision): Promise<void> {
    const outcomes = await Promise.all(
      participants.map(({ partition, revision }) => this.send(partition, { step: 'finish', id, revision, branch })),
    );
    if (outcomes.every(({ type }) => type === 'done')) await this.#forget(id);
  }

  /** The first transaction of a batch waits and then sends it. The entries of all homes thus share a disk sync. */
  async #forget(id: TransactionId): Promise<void> {
    if (this.#finished.length >= forgetIdsMax) this.#finished = [];
    const batch = this.#finished;
    if (batch.push(id) > 1) return;
    await sleep(this.#ports.clock, forgetDelayMs);
    if (this.#finished === batch) this.#finished = [];
    const homes = [...new Set(batch.map(({ home }) => home))];
    await Promise.all(
      homes.map((home) => this.send(home, { step: 'forget', ids: batch.filter((one) => one.home === home) })),
    );
  }

  #deadline(): number {
    return this.#ports.clock.monotonicMs() + this.#ports.limits.requestTimeoutMsDefault;
  }
}
