/** Three whole nodes in virtual time, and requests for one lock. */
import type { ServicePorts } from '../../../src/server/service/backend.ts';
import type { KvService } from '../../../src/server/service/kv-service.ts';
import { formatLeaseId, type Lease, type LeaseId } from '../../../src/server/service/leases/leases.ts';
import type { AcquireRequest } from '../../../src/server/service/locks/locks.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { Nodes, type NodesOptions } from './world.ts';

export const context = clientContext(3000);
const hourMs = 3_600_000;

/** A request in flight. `outcome` is the token, or the error code. */
export interface Request {
  outcome: number | string | undefined;
  readonly done: () => Promise<number | string | undefined>;
}

/** n1 leads. */
export async function start(options?: NodesOptions) {
  const nodes = await Nodes.start(options);
  await nodes.lead('n1');
  const kv = (at = 'n1'): KvService => {
    nodes.world.scheduler.maySettlePromises();
    return nodes.node(at).kv() as KvService;
  };
  const done = async <T>(work: Promise<T>): Promise<T> => (await nodes.done(work)).outcome;
  const ask = (lease: AcquireRequest['lease'], more: Partial<AcquireRequest> = {}, at = 'n1'): Request => {
    const whole = { name: 'l', lease, value: Buffer.alloc(0), waitMs: 60_000, stay: false, ...more };
    const finished = kv(at)
      .locks.acquire(whole, context)
      .then((outcome) => {
        return (request.outcome = outcome.type === 'granted' ? outcome.token : outcome.code);
      });
    const request: Request = { outcome: undefined, done: () => done(finished) };
    return request;
  };
  const lease = async (ttlMs = hourMs): Promise<LeaseId> =>
    ((await done(kv().leases.grant({ ttlMs }, context))) as Lease).id;
  return {
    ...{ nodes, kv, done, ask, lease },
    backend: (at = 'n1') => (nodes.node(at).servicePorts() as ServicePorts).backend,
    state: () => done(kv().locks.get('l', context)),
    release: (id: LeaseId) =>
      done(kv().locks.release({ name: 'l', lease: formatLeaseId(id), token: undefined }, context)),
    /** A new lease that holds the lock. */
    hold: async (): Promise<{ readonly id: LeaseId; readonly token: number }> => {
      const id = await lease();
      const token = await ask(id).done();
      if (typeof token !== 'number') throw new Error(`the lock was not granted: ${token}`);
      return { id, token };
    },
  };
}
