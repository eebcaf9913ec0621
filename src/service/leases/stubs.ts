/**
 * Prepares a partition for the keys of a lease. A put is accepted only where the lease has an active record, so another
 * partition than its home first needs a stub:
 *
 * 1. `open` creates a pending stub there.
 * 2. `register` adds the partition to the lease, unless that has ended.
 * 3. `activate` makes that very stub active.
 *
 * Safety: an active stub existed when the lease registered its partition, and so before the lease ended. The cleanup
 * therefore finds and closes it. A stub that is opened later is never activated.
 */
import { formatLeaseId, type LeaseId } from '../../kv/leases.ts';
import type { Clock } from '../../ports/clock.ts';
import { isRefusal, refusal, type Refusal } from '../refusal.ts';
import type { LeasePartitions } from './partitions.ts';

/** Returns a refusal if the caller may not use a lease of this owner. */
export type CheckOwner = (owner: string) => Refusal | undefined;

const knownMax = 50_000;
/** A forced recovery can lose a stub. */
const knownMs = 60_000;

export class Stubs {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** The owners of leases that had an active record, by lease and partition. An outdated entry only saves useless work. */
  readonly #known = new Map<string, string>();
  #clearedAt = -Infinity;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /**
   * Also succeeds if the lease has ended. The put then gets its result from the log, which matters for the retry of a put
   * that was applied in time.
   */
  async prepare(
    partitions: LeasePartitions,
    { id, partition }: { readonly id: LeaseId; readonly partition: number },
    checkOwner: CheckOwner,
  ): Promise<Refusal | undefined> {
    const name = `${formatLeaseId(id)} ${partition}`;
    const owner = this.#lookUp(name);
    if (owner !== undefined) return checkOwner(owner);
    const found = await partitions.records(partition, { type: 'records', ids: [id] });
    if (isRefusal(found)) return found;
    const [record] = found.records;
    if (record !== undefined && record.state !== 'pending') {
      this.#known.set(name, record.owner);
      return checkOwner(record.owner);
    }
    if (partition === id.home || !partitions.exists(id.home)) return undefined;
    const failure = await createStub(partitions, { id, partition }, checkOwner);
    // Whatever became of the stub, the put was not sent.
    return failure?.code === 'outcome_unknown' ? refusal('no_leader', failure.detail) : failure;
  }

  #lookUp(name: string): string | undefined {
    const now = this.#clock.monotonicMs();
    if (now - this.#clearedAt >= knownMs || this.#known.size >= knownMax) {
      this.#known.clear();
      this.#clearedAt = now;
    }
    return this.#known.get(name);
  }
}

async function createStub(
  partitions: LeasePartitions,
  { id, partition }: { readonly id: LeaseId; readonly partition: number },
  checkOwner: CheckOwner,
): Promise<Refusal | undefined> {
  const found = await partitions.records(id.home, { type: 'records', ids: [id] });
  if (isRefusal(found)) return found;
  const [lease] = found.records;
  if (lease?.state !== 'active') return undefined;
  const forbidden = checkOwner(lease.owner);
  if (forbidden !== undefined) return forbidden;

  const opened = await partitions.write(partition, { step: 'open', id, owner: lease.owner });
  if (isRefusal(opened)) return opened;
  const [stub] = opened.records;
  if (stub?.state !== 'pending') return undefined;

  const registered = await partitions.write(id.home, { step: 'register', id, partition });
  if (isRefusal(registered)) return registered;
  if (registered.records[0]?.state !== 'active') return undefined;

  const activated = await partitions.write(partition, { step: 'activate', id, revision: stub.revision });
  return isRefusal(activated) ? activated : undefined;
}
