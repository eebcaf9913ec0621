/**
 * Lets concurrent keepalive requests share a log entry. They collect briefly while another entry of their home is in
 * flight, so a lone one does not wait. At a distance, an entry in flight is no sign of load, and none waits.
 *
 * Safety: a request joins only an entry that has not been proposed, so the new TTL starts after the request arrived. An
 * entry names the one owner whose leases it may renew, so only requests with that restriction share it.
 */
import { operationsMax } from '../../../api/limits.ts';
import { formatLeaseId, type LeaseId, type LeaseRecord } from '../../../core/kv/leases.ts';
import type { ServicePorts } from '../backend.ts';
import { isRefusal, type Refusal } from '../refusal.ts';
import type { LeasePartitions } from './partitions.ts';

export interface RenewalRequest {
  readonly home: number;
  readonly ids: readonly LeaseId[];
  readonly owner: string | undefined;
  /** Only requests with equal timeouts share an entry, so that the deadline of the first suits them all. */
  readonly timeoutMs: number;
}

export interface Renewed {
  readonly type: 'renewed';
  /** By formatted id. It includes the leases of the other requests. */
  readonly records: ReadonlyMap<string, LeaseRecord>;
  readonly logTime: number;
}

interface NextEntry {
  readonly ids: LeaseId[];
  readonly result: Promise<Renewed | Refusal>;
}

const collectMsMax = 1;

export class SharedRenewals {
  readonly #ports: ServicePorts;
  /** The newest entry in flight and the next one, by `nameOf` their requests. */
  readonly #inFlight = new Map<string, Promise<unknown>>();
  readonly #next = new Map<string, NextEntry>();

  constructor(ports: ServicePorts) {
    this.#ports = ports;
  }

  /** `partitions` has the request's deadline. */
  renew(partitions: LeasePartitions, request: RenewalRequest): Promise<Renewed | Refusal> {
    const next = this.#next.get(nameOf(request)) ?? this.#maybeCollect(partitions, request);
    if (next === undefined || next.ids.length + request.ids.length > operationsMax) {
      return this.#propose(partitions, request);
    }
    next.ids.push(...request.ids);
    return next.result;
  }

  #maybeCollect(partitions: LeasePartitions, request: RenewalRequest): NextEntry | undefined {
    const name = nameOf(request);
    const inFlight = this.#inFlight.get(name);
    if (inFlight === undefined || (this.#ports.farthestMs?.() ?? 0) > 0) return undefined;
    const ids: LeaseId[] = [];
    const result = partitions.waitFor(inFlight, collectMsMax).then(() => {
      this.#next.delete(name);
      return this.#propose(partitions, { ...request, ids });
    });
    const next = { ids, result };
    this.#next.set(name, next);
    return next;
  }

  async #propose(partitions: LeasePartitions, request: RenewalRequest): Promise<Renewed | Refusal> {
    const { home, ids, owner } = request;
    const name = nameOf(request);
    const writing = partitions.write(home, { step: 'renew', ids, owner });
    this.#inFlight.set(name, writing);
    try {
      const written = await writing;
      if (isRefusal(written)) return written;
      const records = new Map(written.records.map((record) => [formatLeaseId(record.id), record]));
      return { type: 'renewed', records, logTime: written.logTime };
    } finally {
      if (this.#inFlight.get(name) === writing) this.#inFlight.delete(name);
    }
  }
}

function nameOf({ home, timeoutMs, owner }: RenewalRequest): string {
  return `${home} ${timeoutMs} ${owner ?? '*'}`;
}
