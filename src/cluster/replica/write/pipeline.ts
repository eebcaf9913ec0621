/**
 * Where a write can wait, and its way from `Replica.submit` to the Raft log.
 *
 * A write's deadline starts once its body has been read. Until then it can wait in `server/http/`:
 *
 * | The write waits                           | For at most                                             | And then   |
 * |-------------------------------------------|---------------------------------------------------------|------------|
 * | behind earlier requests of its connection | as long as they take                                    | goes on    |
 * | for a turn of the scheduler               | 15 s, or 3/4 of the client's timeout, which it shortens | is refused |
 * | for its body to arrive                    | 30 s (`limits.receiveTimeoutMs`)                        | is refused |
 * | for a turn to parse a large body          | 10 s                                                    | goes on    |
 *
 * From there on, "its time" is what is left until the deadline. On the way to its leader (`routing/router.ts`):
 *
 * | The write waits                           | For at most                                             | And then   |
 * |-------------------------------------------|---------------------------------------------------------|------------|
 * | for its lease's stub, which is a write    | its time                                                | is refused |
 * | for a leader to be elected                | its time, or `limits.leaderWaitMsMax` if less           | is refused |
 * | for a leadership transfer or a split      | its time                                                | is refused |
 * | for the link to a leader on another node  | its time, less up to 500 ms                             | is refused |
 *
 * On the leader, it passes the stages of this file:
 *
 * | Stage      | The write waits                             | For at most                              | And then   |
 * |------------|---------------------------------------------|------------------------------------------|------------|
 * | Ranges     | while its `ifUnchanged` is checked          | its time                                 | is refused |
 * | Split      | if it would outrun the copy of a split      | half of its time, or 2 s if less         | goes on    |
 * | Catch-up   | if it would outrun a lagging follower       | half of its time, or 2 s if less         | goes on    |
 * | Fair share | behind other writes, while the node is full | its time, less up to 500 ms              | is refused |
 * | Prefetch   | while another thread reads its keys         | half of its time                         | goes on    |
 * | Key locks  | for a transaction's lock, or in its queue   | its time, less up to about a third       | is refused |
 * | Append     | for the next turn, a cut or a split's end   | a cut's pause of 2 s, or a split's, 60 s | is checked |
 *
 * The pauses of a cut and a split start at 200 ms. The fair share and the key locks refuse a write at once if it could
 * not start in time. The commands that a replica proposes by itself, such as sweeps, enter at the append.
 *
 * Once appended, a write waits until its entry is applied (`proposals.ts`). If a lock came first, it returns to the key
 * locks. A refused write was not applied. The outcome is unknown if the deadline passes while a leader has the write.
 *
 * Safety: no stage is needed for correctness but the first and the last, which no write skips. Whatever was checked
 * before a wait may be false after it, so the append checks the write's conditions again (`conditions.ts`).
 */
import { unreachable } from '../../../base/assert.ts';
import { ignoresLoad, isSplitStep } from '../../../core/kv/command.ts';
import type { Account } from '../../scheduler/account.ts';
import type { AdmittedWrite, WriteQueue } from '../../scheduler/write-queue.ts';
import type { CatchUp } from '../catch-up/catch-up.ts';
import { isCommitted, type Outcomes, type ReplicaOutcome } from '../outcomes.ts';
import type { Waiting } from '../pending.ts';
import type { PrefetchGate } from '../prefetch-gate.ts';
import type { AppendGuard } from './conditions.ts';
import type { KeyLockQueue, LockedWrite, ProposeWrite } from './lock-queue.ts';
import type { Proposals } from './proposals.ts';
import type { RangeCondition, RangeGuards } from './range-guards.ts';
import type { SplitAccess } from './split-access.ts';

/** In the order in which a write reaches them. */
export const writeStages = ['ranges', 'split', 'catchUp', 'fairShare', 'prefetch', 'keyLocks', 'append'] as const;
export type WriteStage = (typeof writeStages)[number];

/** Called as a write reaches a stage. Returns true to make it wait there, and then calls `resume` once. */
export type HoldWrite = (stage: WriteStage, resume: () => void) => boolean;

/** The stages that a write may skip. `limits` are those on the pending requests and bytes, at the append. */
type PassedStages = Readonly<Record<'split' | 'catchUp' | 'fairShare' | 'prefetch' | 'keyLocks' | 'limits', boolean>>;

/** The stages that each class of write passes. Clients can keep a node full, which must not stop the rest. */
const stagesByClass = {
  client: { split: true, catchUp: true, fairShare: true, prefetch: true, keyLocks: true, limits: true },
  /** A write of the metadata group. */
  metadata: { split: false, catchUp: false, fairShare: false, prefetch: true, keyLocks: true, limits: true },
  splitStep: { split: false, catchUp: false, fairShare: false, prefetch: true, keyLocks: true, limits: false },
  /** A lease's renewal, or a step that ends a transaction. Neither names a key. */
  urgent: { split: false, catchUp: false, fairShare: false, prefetch: false, keyLocks: false, limits: false },
} satisfies Record<string, PassedStages>;

export interface WriteRequest {
  /** An encoded command. The log takes ownership of it. */
  readonly body: Buffer;
  /** The write is appended only in this term. Default: the replica's current one. */
  readonly term?: number;
  /** The write is appended only if these ranges hold. */
  readonly ifUnchanged?: RangeCondition;
  /** See `Waiting`. */
  readonly failOnStall?: boolean | undefined;
}

export interface WriteCaller extends Pick<Waiting<ReplicaOutcome>, 'deadlineAt' | 'answer'> {
  /** Its fair share counts against this account. */
  readonly account: Account;
}

/** The one record that travels through all stages. */
interface PipelinedWrite extends LockedWrite {
  readonly account: Account;
  readonly stages: PassedStages;
  readonly ifUnchanged: RangeCondition | undefined;
  guard: AppendGuard | undefined;
  load: AdmittedWrite | undefined;
  answer: WriteCaller['answer'];
}

export interface WritePipelineOptions {
  readonly outcomes: Outcomes;
  readonly isMetadata: boolean;
  /** False once the replica has lost its leadership or stopped. */
  readonly leads: () => boolean;
  readonly term: () => number;
  readonly guards: Pick<RangeGuards, 'check'>;
  readonly split: Pick<SplitAccess, 'observer'>;
  readonly catchUp: Pick<CatchUp, 'isMetering' | 'holds'>;
  readonly writes: Pick<WriteQueue, 'add'>;
  readonly prefetchGate: Pick<PrefetchGate, 'write'>;
  readonly locks: Pick<KeyLockQueue, 'write'>;
  readonly proposals: Pick<Proposals, 'admit'>;
  /** Only the simulator has one. */
  readonly holdWrite?: HoldWrite | undefined;
}

export class WritePipeline {
  readonly #options: WritePipelineOptions;

  constructor(options: WritePipelineOptions) {
    this.#options = options;
  }

  submit({ body, term, ifUnchanged, failOnStall }: WriteRequest, { deadlineAt, account, answer }: WriteCaller): void {
    // A follower redirects instead of reporting its load.
    if (!this.#checkLeads(answer)) return;
    const write: PipelinedWrite = {
      body,
      term: term ?? this.#options.term(),
      deadlineAt,
      account,
      failOnStall,
      stages: stagesByClass[classOf(body, this.#options.isMetadata)],
      ifUnchanged,
      guard: undefined,
      load: undefined,
      answer,
    };
    this.#enter('ranges', write);
  }

  #enter(stage: Exclude<WriteStage, 'append'>, write: PipelinedWrite): void {
    const { holdWrite } = this.#options;
    if (holdWrite?.(stage, () => this.#checkLeads(write.answer) && this.#run(stage, write))) return;
    this.#run(stage, write);
  }

  /** Each stage ends by entering the next one, at once or after a wait. */
  #run(stage: Exclude<WriteStage, 'append'>, write: PipelinedWrite): void {
    const { prefetchGate, locks } = this.#options;
    switch (stage) {
      case 'ranges':
        return this.#checkRanges(write);
      case 'split':
        return this.#paceForSplit(write);
      case 'catchUp':
        return this.#paceForCatchUp(write);
      case 'fairShare':
        return this.#takeFairShare(write);
      case 'prefetch':
        return write.stages.prefetch ? prefetchGate.write(write, this.#afterPrefetch) : this.#afterPrefetch(write);
      case 'keyLocks':
        return write.stages.keyLocks ? locks.write(write, this.#append) : this.#append(write.body, write, write.answer);
      default:
        return unreachable(stage);
    }
  }

  #checkRanges(write: PipelinedWrite): void {
    if (write.ifUnchanged === undefined) return this.#enter('split', write);
    this.#options.guards.check(write.ifUnchanged, write, (guard) => {
      write.guard = guard;
      this.#enter('split', write);
    });
  }

  #paceForSplit(write: PipelinedWrite): void {
    const { body, deadlineAt, stages } = write;
    const copy = this.#options.split.observer;
    // Later writes wait in the place of one that must not.
    if (!stages.split) copy?.charge(body);
    else if (copy?.holds({ body, deadlineAt, proceed: () => this.#enter('catchUp', write) }) === true) return;
    this.#enter('catchUp', write);
  }

  #paceForCatchUp(write: PipelinedWrite): void {
    const { catchUp } = this.#options;
    const { body, deadlineAt, stages } = write;
    const isMetered = stages.catchUp && catchUp.isMetering;
    if (isMetered && catchUp.holds({ body, deadlineAt, proceed: () => this.#enter('fairShare', write) })) return;
    this.#enter('fairShare', write);
  }

  #takeFairShare(write: PipelinedWrite): void {
    const { writes, outcomes } = this.#options;
    const { account, body, deadlineAt, stages, answer } = write;
    if (!stages.fairShare) return this.#enter('prefetch', write);
    // A split or a catch-up may have held the write for a while. It then need not queue only to be refused.
    if (!this.#checkLeads(answer)) return;
    const start = (load: AdmittedWrite): void => {
      write.load = load;
      write.answer = (outcome) => {
        load.end(isCommitted(outcome));
        answer(outcome);
      };
      // The queue belongs to the node, and so outlives a replica that stops.
      if (this.#checkLeads(write.answer)) this.#enter('prefetch', write);
    };
    writes.add({ account, body, deadlineAt, start, refuse: (detail) => answer(outcomes.overloaded(detail)) });
  }

  readonly #afterPrefetch = (write: PipelinedWrite): void => this.#enter('keyLocks', write);

  /** The lock queue may call it again for the same write, with the body and the response of that attempt. */
  readonly #append: ProposeWrite<PipelinedWrite> = (body, write, answer) => {
    const { holdWrite, proposals } = this.#options;
    const isLimited = write.stages.limits;
    if (holdWrite?.('append', () => this.#checkLeads(answer) && proposals.admit(body, write, answer, isLimited)))
      return;
    proposals.admit(body, write, answer, isLimited);
  };

  /** Refuses the write if it returns false. */
  #checkLeads(answer: WriteCaller['answer']): boolean {
    const leads = this.#options.leads();
    if (!leads) answer(this.#options.outcomes.notLeader());
    return leads;
  }
}

function classOf(body: Buffer, isMetadata: boolean): keyof typeof stagesByClass {
  if (ignoresLoad(body)) return isSplitStep(body) ? 'splitStep' : 'urgent';
  return isMetadata ? 'metadata' : 'client';
}
