/** A put may name a lease only if its caller owns it, or if nobody can ever be granted its id. */
import { describe, expect, test } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import { allowAll, anonymous } from '../../../../src/server/service/access.ts';
import { formatLeaseId, Leases, unknownLease, type LeaseId } from '../../../../src/server/service/leases/leases.ts';
import { refusal } from '../../../../src/server/service/refusal.ts';
import { clientContext } from '../../../tools/simulator/workload/context.ts';
import { Partition, put } from '../../../core/kv/partition.ts';
import { done, noLeader, p1, scriptedPorts, serve } from '../scripted-ports.ts';

/** The caller is no administrator. It owns one lease, and another token owns the other. */
class Home {
  readonly partition = new Partition();
  readonly own = this.#grant('caller');
  readonly foreign = this.#grant('other');
  /** May return an outcome for a request, which is then not served. */
  instead: (request: KvRequest) => KvOutcome | undefined = () => undefined;
  /** The result of the check for an administrator. */
  denial = refusal('forbidden', 'Not an administrator.');

  /** Returns the leases that puts with these would be sent with, or the code of the refusal. */
  async prepare(...ids: LeaseId[]): Promise<(LeaseId | undefined)[] | string> {
    const leases = new Leases(
      scriptedPorts((request) => this.instead(request) ?? this.#serve(request)),
      {
        ...allowAll,
        holds: () => false,
        check: (_principal, right) => (right === 'admin' ? this.denial : undefined),
      },
    );
    const puts = ids.map((lease, at) => put(`k${at}`, 'v', { lease }));
    const prepared = await leases.prepare(puts, { ...clientContext(5000), principal: { ...anonymous, id: 'caller' } });
    return prepared.type === 'prepared' ? puts.map((one) => prepared.checked(one).lease) : prepared.code;
  }

  #serve(request: KvRequest): KvOutcome {
    if (request.type !== 'leases' || request.query.type !== 'records') return serve(this.partition, request);
    const records = request.query.ids.flatMap((id) => this.partition.leases.get(formatLeaseId(id)) ?? []);
    return done({ type: 'leases', records });
  }

  #grant(owner: string): LeaseId {
    this.partition.apply({ type: 'lease', step: 'grant', home: p1, ttlMs: 1000, owner });
    return [...this.partition.leases.values()].at(-1)!.id;
  }
}

test('every lease of a request is checked', async () => {
  const home = new Home();
  expect(await home.prepare(home.own, home.foreign)).toBe('forbidden');
  expect(await home.prepare(home.foreign, home.own)).toBe('forbidden');
});

test('every id that has not been issued is replaced, and no other', async () => {
  const home = new Home();
  const after = (entries: number): LeaseId => ({ home: p1, revision: home.foreign.revision + entries });
  expect(await home.prepare(after(1), home.own, after(2))).toEqual([unknownLease, home.own, unknownLease]);
});

describe("another token's lease is refused", () => {
  const isTentative = (request: KvRequest): boolean => 'isTentative' in request;
  const nothing = done({ type: 'leases', records: [] });

  test('while it is not known whether the caller is an administrator', async () => {
    const home = new Home();
    home.denial = refusal('auth_unavailable', 'The policy is out of date.');
    expect(await home.prepare(home.foreign)).toBe('auth_unavailable');
  });

  test('although a deposed leader lacks its grant', async () => {
    const home = new Home();
    home.instead = (request) => (isTentative(request) ? nothing : undefined);
    expect(await home.prepare(home.foreign)).toBe('forbidden');
  });

  test.each(['point', 'leases'])('if a deposed leader lacks its grant, and the %s read then fails', async (failing) => {
    const home = new Home();
    home.instead = (request) => {
      if (isTentative(request)) return nothing;
      return request.type === failing ? noLeader : undefined;
    };
    expect(await home.prepare(home.foreign)).toBe('no_leader');
  });
});
