/** Refuses a try of a held lock from reads alone, so that callers who poll a lock commit nothing. */
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, type RequestContext } from '../context.ts';
import { formatLeaseId, type LeaseId, type Leases } from '../leases/leases.ts';
import { refusalOf } from '../leases/partitions.ts';
import { isRefusal, type Refusal } from '../refusal.ts';
import { contenderKey, lockPrefix } from './names.ts';
import type { ContenderQueue } from './queue.ts';
import type { ContenderQueues } from './queues.ts';
import { held, lagging } from './refusals.ts';

export interface LockProbe {
  readonly ports: ServicePorts;
  readonly leases: Leases;
  readonly queues: ContenderQueues;
  readonly context: RequestContext;
  readonly name: string;
  /** Undefined if the node would grant one. */
  readonly lease: LeaseId | undefined;
}

/**
 * Returns undefined unless the try is certain to fail.
 *
 * Safety: the copy of the queue only suggests a holder. Linearizable reads show that its key still exists, and that the
 * caller has no key from an earlier request, which would hold the lock or have to leave the queue.
 */
export async function probe({ ports, leases, queues, context, name, lease }: LockProbe): Promise<Refusal | undefined> {
  const options = { route: 'forward', hops: 0, deadlineAt: deadlineOf(ports, context) } as const;
  const exists = async (key: Buffer): Promise<boolean | Refusal> => {
    const found = await ports.backend.execute({ type: 'read', key }, options);
    return found.type === 'value' ? found.record !== undefined : refusalOf(found);
  };
  const { queue, release } = queues.open(lockPrefix(name), context.principal.id);
  await untilSynced(ports, queue, options.deadlineAt).finally(release);
  if (!queue.synced) return queue.failure ?? lagging;
  const own = lease && contenderKey(name, formatLeaseId(lease));
  const holder = queue.firstKey();
  if (holder === undefined || (own !== undefined && queue.has(own))) return undefined;
  const [isHeld, isQueued, found] = await Promise.all([
    exists(holder),
    own !== undefined && exists(own),
    lease && leases.get(lease, context),
  ]);
  if (isRefusal(found)) return found;
  if (typeof isHeld !== 'boolean') return isHeld;
  return isHeld && isQueued === false ? held : undefined;
}

/** Also resolves if the copy fails, and at the deadline. */
async function untilSynced({ clock }: ServicePorts, queue: ContenderQueue, deadlineAt: number): Promise<void> {
  if (queue.synced) return;
  let cancel: (() => void) | undefined;
  await new Promise<void>((resolve) => {
    cancel = clock.after(Math.max(1, Math.ceil(deadlineAt - clock.monotonicMs())), resolve);
    void queue.started.then(resolve);
  });
  cancel?.();
}
