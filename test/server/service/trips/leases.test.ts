import { describe, expect, it } from 'vitest';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import { formatLeaseId, type LeaseId } from '../../../../src/server/service/leases/leases.ts';
import type { Grant } from '../../../../src/server/service/locks/acquisition.ts';
import type { AcquireRequest } from '../../../../src/server/service/locks/locks.ts';
import { batch, context, expectType, fill, keysUnder, put, putOf } from './calls.ts';
import { startTripCounter } from './harness.ts';

const tripsOf = await startTripCounter();

const ttlMs = 3_600_000;

async function grant(kv: KvService, near: string): Promise<LeaseId> {
  const { id } = await expectType('lease', kv.leases.grant({ ttlMs, near: Buffer.from(near) }, context));
  return id;
}

function acquire(kv: KvService, name: string, options: Partial<AcquireRequest> = {}): Promise<Grant> {
  const request = { name, lease: { ttlMs }, value: Buffer.alloc(0), waitMs: 10_000, stay: false, ...options };
  return expectType('granted', kv.locks.acquire(request, context));
}

async function deletePrefix(kv: KvService, prefix: string, deleted: number): Promise<void> {
  const request = { prefix: Buffer.from(prefix), cursor: undefined, mayBeAbandoned: () => false };
  expect(await kv.deletePrefix(request, context)).toEqual({ type: 'deleted', deleted });
}

describe('round trips of leases, locks and prefix deletes', () => {
  it('a grant in any partition', async () => {
    const trips = await tripsOf(
      ({ kv }) =>
        () =>
          expectType('lease', kv.leases.grant({ ttlMs }, context)),
    );
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 1] });
  });

  it('a grant near a key', async () => {
    const trips = await tripsOf(
      ({ kv, home }) =>
        () =>
          grant(kv, home),
    );
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it('a renewal', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      const lease = await grant(kv, home);
      return async () => expect(await kv.leases.keepAlive([lease], context)).toMatchObject([{ type: 'lease' }]);
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it("a put in the lease's partition", async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      const lease = await grant(kv, home);
      return () => put(kv, { ...putOf(home), lease });
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it('the first put in another partition', async () => {
    const trips = await tripsOf(async ({ kv, home, away }) => {
      const lease = await grant(kv, home);
      return () => put(kv, { ...putOf(away), lease });
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [8, 10] });
  });

  it("the first put in another partition, at the key's leader", async () => {
    const trips = await tripsOf(async ({ kv, home, away }) => {
      const lease = await grant(kv, away);
      return () => put(kv, { ...putOf(home), lease });
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [6, 10] });
  });

  it('a later put in another partition', async () => {
    const trips = await tripsOf(async ({ kv, home, away }) => {
      const lease = await grant(kv, home);
      await put(kv, { ...putOf(away), lease });
      return () => put(kv, { ...putOf(away), lease });
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [2, 2] });
  });

  it('a read of a lease', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      const lease = await grant(kv, home);
      return () => expectType('lease', kv.leases.get(lease, context));
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a read of a lease with 100 keys', async () => {
    const trips = await tripsOf(async ({ kv, name, home }) => {
      const lease = await grant(kv, home);
      const puts = keysUnder(name, 100).map((key) => ({ ...putOf(key), lease }));
      await batch(kv, puts, 'put');
      return () => expectType('lease', kv.leases.getWithKeys(lease, context));
    });
    expect(trips).toEqual({ one: [2, 2], twelve: [2, 2] });
  });

  it('a list of leases', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      await grant(kv, home);
      return () => expectType('page', kv.leases.list({ limit: 100, after: undefined }, context));
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a revoke without keys', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      const lease = await grant(kv, home);
      return () => expectType('revoked', kv.leases.revoke(lease, context));
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it("a revoke with a key in the lease's partition", async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      const lease = await grant(kv, home);
      await put(kv, { ...putOf(home), lease });
      return () => expectType('revoked', kv.leases.revoke(lease, context));
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it('a revoke with a key in another partition', async () => {
    const trips = await tripsOf(async ({ kv, home, away }) => {
      const lease = await grant(kv, home);
      await put(kv, { ...putOf(away), lease });
      return () => expectType('revoked', kv.leases.revoke(lease, context));
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [3, 4] });
  });

  it("a revoke of a token's leases", async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      const owner = '1'.repeat(16);
      const owned = { ...context, principal: { ...context.principal, id: owner } };
      await expectType('lease', kv.leases.grant({ ttlMs, near: Buffer.from(home) }, owned));
      const request = { owner, after: undefined };
      return async () => expect(await kv.leases.revokeAll(request, context)).toMatchObject({ count: 1 });
    });
    expect(trips).toEqual({ one: [2, 3], twelve: [2, 3] });
  });

  it('a free lock', async () => {
    const trips = await tripsOf(
      ({ kv, name }) =>
        () =>
          acquire(kv, name),
    );
    expect(trips).toEqual({ one: [3, 8], twelve: [3, 8] });
  });

  it('a try of a free lock', async () => {
    const trips = await tripsOf(
      ({ kv, name }) =>
        () =>
          acquire(kv, name, { waitMs: 0 }),
    );
    expect(trips).toEqual({ one: [3, 8], twelve: [3, 8] });
  });

  it("a free lock with the caller's lease", async () => {
    const trips = await tripsOf(async ({ kv, name, home }) => {
      const lease = await grant(kv, home);
      return () => acquire(kv, name, { lease });
    });
    expect(trips).toEqual({ one: [1, 5], twelve: [1, 5] });
  });

  it('a release', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      const { lease, token } = await acquire(kv, name);
      const request = { name, lease: formatLeaseId(lease.id), token };
      return async () => expect(await kv.locks.release(request, context)).toBeUndefined();
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it('a read of a lock', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await acquire(kv, name);
      return () => expectType('lock', kv.locks.get(name, context));
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a list of locks', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await acquire(kv, name);
      return () => expectType('page', kv.locks.list({ prefix: name, limit: 100, cursor: undefined }, context));
    });
    expect(trips).toEqual({ one: [2, 2], twelve: [2, 2] });
  });

  it('a prefix delete of 100 keys', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 100);
      return () => deletePrefix(kv, name, 100);
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [2, 2] });
  });

  it('a prefix delete of 100 keys with one tag', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      await fill(kv, home, 100);
      return () => deletePrefix(kv, home, 100);
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it('a prefix delete without keys', async () => {
    const trips = await tripsOf(
      ({ kv, name }) =>
        () =>
          deletePrefix(kv, name, 0),
    );
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });
});
