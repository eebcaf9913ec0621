/** Expires and cleans up the leases that this node's leaders report (`cluster/replica/expiry/lease-timers.ts`). */
import { formatLeaseId, isStub, type LeaseRecord } from '../../../core/kv/leases.ts';
import type { ServicePorts } from '../backend.ts';
import { isRefusal } from '../refusal.ts';
import { cleanUp, closeStubs } from './cleanup.ts';
import { byPartition, LeasePartitions } from './partitions.ts';
import { ReapingWindow } from './reaping-window.ts';

export class LeaseReaper {
  expired = 0;
  /** If set, another reaper is at work until then, and repeating its reads would only slow it. */
  yieldsUntil: Promise<void> | undefined;
  readonly #ports: ServicePorts;
  /** Expiries have their own, so that they do not wait for retried cleanups or the checks of stubs. */
  readonly #windows: Readonly<Record<'expiries' | 'others', ReapingWindow>>;

  constructor(ports: ServicePorts) {
    this.#ports = ports;
    this.#windows = { expiries: new ReapingWindow(ports.clock), others: new ReapingWindow(ports.clock) };
  }

  /** Failures are ignored, because the leader hands out unfinished records again. */
  async reap(partition: number, records: readonly LeaseRecord[]): Promise<void> {
    if (this.yieldsUntil !== undefined) return this.yieldsUntil;
    const hasOverdue = records.some((record) => !isStub(record) && record.state !== 'ended');
    await this.#windows[hasOverdue ? 'expiries' : 'others'].run(records.length, () => this.#reap(partition, records));
  }

  async #reap(partition: number, records: readonly LeaseRecord[]): Promise<void> {
    const { clock, limits } = this.#ports;
    const partitions = new LeasePartitions(this.#ports, clock.monotonicMs() + limits.requestTimeoutMsDefault);
    // The leadership may have moved while the records waited. The new leader finds them by itself.
    if (!partitions.leads(partition)) return;
    const leases = records.filter((record) => !isStub(record));
    const ended = leases.filter(({ state }) => state === 'ended');
    const overdue = leases.filter(({ state }) => state !== 'ended');
    await Promise.all([
      overdue.length > 0 && this.#expire(partitions, partition, overdue),
      ended.length > 0 && cleanUp(partitions, partition, ended),
      ...byPartition(records.filter(isStub), ({ id }) => [id.home]).map(([home, stubs]) =>
        checkStubs(partitions, { partition, home }, stubs),
      ),
    ]);
  }

  async #expire(partitions: LeasePartitions, home: number, overdue: readonly LeaseRecord[]): Promise<void> {
    const result = await partitions.write(home, { step: 'expire', ids: overdue.map(({ id }) => id) });
    if (isRefusal(result)) return;
    this.expired += result.records.filter(({ state }) => state === 'ended').length;
    await cleanUp(partitions, home, result.records, { endedBy: result.origin });
  }
}

/**
 * Removes stubs that their home does not know of, because an attachment was interrupted or a forced recovery lost the
 * registration.
 *
 * Safety: a stub is opened only after its lease was seen. So if a linearizable read finds no active lease, it has
 * ended.
 */
async function checkStubs(
  partitions: LeasePartitions,
  { partition, home }: { readonly partition: number; readonly home: number },
  stubs: readonly LeaseRecord[],
): Promise<void> {
  const found = await partitions.records(home, { type: 'records', ids: stubs.map(({ id }) => id) });
  if (isRefusal(found)) return;
  const active = new Set(found.records.flatMap(({ id, state }) => (state === 'active' ? formatLeaseId(id) : [])));
  const orphans = stubs.filter(({ id }) => !active.has(formatLeaseId(id)));
  if (orphans.length > 0) await closeStubs(partitions, partition, orphans);
}
