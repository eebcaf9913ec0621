/**
 * An operator reads the status, the events and the history, asks for dry runs of all changes, and cancels some of the
 * drains that the faults begin. The other files of this folder state what must hold for each.
 */
import { eventsMax } from '../../../../../src/api/limits.ts';
import type { ClusterChange, ClusterChangeOutcome } from '../../../../../src/cluster/admin/change-types.ts';
import { decodeRecord, metadataPartition } from '../../../../../src/cluster/map/records.ts';
import type { MachineState, StateWrite } from '../../../../../src/core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../../../src/core/ports/ids.ts';
import { anonymous } from '../../../../../src/server/service/access.ts';
import type { GuardedAdmin } from '../../../../../src/server/service/guarded-admin.ts';
import { isRefusal, type Refusal } from '../../../../../src/server/service/refusal.ts';
import type { Happened } from '../../counters.ts';
import type { Random } from '../../random.ts';
import type { Simulation, ProtocolHooks } from '../../simulation-parts.ts';
import { call, sleep } from '../../workload/client.ts';
import type { Protocol } from '../protocol.ts';
import { checkNotFromDryRun, drawDryRun } from './dry-runs.ts';
import { checkEvents, statusRequested } from './leader-reports.ts';
import { Standings } from './standings.ts';
import { checkHistory, reportSteadyActivity } from './steady-activity.ts';

export const operator: Protocol = {
  seedShare: 0.3,
  create: (simulation, random) => new OperatorClient(simulation, random),
};

const commandEveryMs = 1000;
const timeoutMs = 5000;
const cancelShare = 0.6;
/** Many drains have ended by then, so some cancels race with the removal or come too late. */
const cancelAfterMsMax = 10_000;

class OperatorClient implements ProtocolHooks {
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #standings = new Standings();
  readonly #counts = { statusReports: 0, dryRuns: 0, cancelledDrains: 0 };
  /** The last entry of the metadata group that the checks have seen. */
  #appliedIndex = 0;
  /** The newest term of which each data partition has applied an entry. */
  readonly #terms = new Map<PartitionId, number>();
  #nextAimedAtMs = Infinity;
  #stopped = false;

  constructor(simulation: Simulation, random: Random) {
    this.#simulation = simulation;
    this.#random = random;
    reportSteadyActivity(simulation.nodes);
  }

  start(): void {
    this.#nextAimedAtMs = 0;
    this.#run().catch(this.#simulation.world.violated);
  }

  stop(): void {
    this.#stopped = true;
  }

  counters(): Partial<Happened> {
    return this.#counts;
  }

  applied(partition: PartitionId, { appliedIndex, appliedTerm }: MachineState, writes: readonly StateWrite[]): void {
    if (partition !== metadataPartition) return this.#maybeAimStatus(partition, appliedTerm);
    if (appliedIndex <= this.#appliedIndex) return;
    this.#appliedIndex = appliedIndex;
    for (const write of writes) {
      const decoded = write.type === 'put' ? decodeRecord(write.key, write.record.value) : undefined;
      if (decoded === undefined) continue;
      checkNotFromDryRun(this.#simulation, decoded);
      if (decoded.type === 'node' && this.#standings.recorded(decoded.record) && this.#random.chance(cancelShare)) {
        this.#cancelLater(decoded.record.nodeId).catch(this.#simulation.world.violated);
      }
    }
  }

  /** Asks for the status just after an election, while the replicas may still disagree about their leader. */
  #maybeAimStatus(partition: PartitionId, term: number): void {
    if (term <= (this.#terms.get(partition) ?? 0)) return;
    this.#terms.set(partition, term);
    const { scheduler, violated } = this.#simulation.world;
    if (this.#stopped || scheduler.now() < this.#nextAimedAtMs) return;
    this.#nextAimedAtMs = scheduler.now() + commandEveryMs;
    sleep(scheduler, 0)
      .then(() => this.#status())
      .catch(violated);
  }

  /** A command does not wait for the previous one, so that a frozen node does not hide the elections that it causes. */
  async #run(): Promise<void> {
    const { scheduler, violated } = this.#simulation.world;
    const status = (): Promise<void> => this.#status();
    const dryRun = (): Promise<void> => this.#dryRun();
    const commands = [status, status, dryRun, dryRun, () => this.#events(), () => this.#history()];
    for (;;) {
      await sleep(scheduler, this.#random.exponential(commandEveryMs));
      if (this.#stopped) return;
      this.#random.pick(commands)().catch(violated);
    }
  }

  async #status(): Promise<void> {
    const check = statusRequested(this.#simulation);
    const partitions = await this.#ask((admin) => admin.partitionStatus(anonymous));
    if (partitions === undefined) return;
    check(partitions);
    this.#counts.statusReports += 1;
  }

  async #events(): Promise<void> {
    const limit = this.#random.pick([10, eventsMax]);
    const events = await this.#ask((admin) => admin.events(anonymous, limit));
    if (events === undefined) return;
    checkEvents(this.#simulation.world, events);
    this.#counts.statusReports += 1;
  }

  async #history(): Promise<void> {
    const history = await this.#ask((admin) => admin.history(anonymous, 60_000));
    if (history === undefined) return;
    checkHistory(this.#simulation.nodes, history);
    this.#counts.statusReports += 1;
  }

  async #dryRun(): Promise<void> {
    const outcome = await this.#change(drawDryRun(this.#simulation, this.#random), { dryRun: true });
    if (outcome?.type === 'accepted') this.#counts.dryRuns += 1;
  }

  async #cancelLater(nodeId: NodeId): Promise<void> {
    await sleep(this.#simulation.world.scheduler, this.#random.magnitude(10, cancelAfterMsMax));
    if (this.#stopped) return;
    const checkAccepted = this.#standings.cancelSent(nodeId);
    const outcome = await this.#change({ type: 'cancel_drain', nodeId }, { dryRun: false });
    if (outcome?.type !== 'accepted') return;
    checkAccepted();
    this.#counts.cancelledDrains += 1;
  }

  async #change(
    change: ClusterChange,
    { dryRun }: { readonly dryRun: boolean },
  ): Promise<ClusterChangeOutcome | undefined> {
    const { trace } = this.#simulation.world;
    const outcome = await this.#ask((admin) =>
      admin.changeCluster(anonymous, change, { dryRun, deadlineAt: admin.nowMs() + timeoutMs }),
    );
    trace.text(`${change.type} ${outcome?.type}`);
    trace.note(() => `the operator's ${dryRun ? 'dry run of ' : ''}${JSON.stringify(change)}: ${outcome?.type}`);
    return outcome;
  }

  /** Asks any node, as one that is not ready has a status too. Undefined if it refuses or does not respond. */
  async #ask<Result extends object>(
    ask: (admin: GuardedAdmin) => Promise<Result | Refusal> | Refusal,
  ): Promise<Result | undefined> {
    const { world, nodes } = this.#simulation;
    const random = this.#random;
    const node = random.pick(nodes);
    const run = async (): Promise<Result | Refusal | undefined> => {
      const admin = node.services()?.admin;
      return admin && ask(admin);
    };
    const result = await call({ ...world, random }, { node, waitMs: 2 * timeoutMs, run });
    return isRefusal(result) ? undefined : result;
  }
}
