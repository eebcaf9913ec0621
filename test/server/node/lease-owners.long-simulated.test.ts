/** A write never attaches a key to another token's lease, however late it reaches the log. */
import { afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { PutOperation } from '../../../src/core/kv/commands/put.ts';
import type { LeaseId } from '../../../src/core/kv/leases.ts';
import { allowAll, type KeyAccess } from '../../../src/server/service/access.ts';
import type { RequestContext } from '../../../src/server/service/context.ts';
import type { KvService } from '../../../src/server/service/kv-service.ts';
import type { Lease } from '../../../src/server/service/leases/leases.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { refusal } from '../../../src/server/service/refusal.ts';
import { put } from '../../core/kv/partition.ts';
import { Client, context, p2 } from './lease-world.ts';
import { nodeRoles, nodeWithRole, roleOf } from './roles.ts';
import { Nodes, p1 } from './world.ts';

const withoutAdministrators: KeyAccess = {
  ...allowAll,
  holds: () => false,
  check: (_, permission) => (permission === 'admin' ? refusal('forbidden', '') : undefined),
};
const as = (id: string): RequestContext => ({ ...context, principal: { ...context.principal, id } });
const [ada, bob] = [as('ada'), as('bob')];

type Write = (kv: KvService, leased: PutOperation, plain: PutOperation) => Promise<unknown>;
const transaction = { type: 'transaction', compare: [], then: [], otherwise: [] } as const;
const writes: Record<string, Write> = {
  put: (kv, leased) => new Promise((answer, fail) => kv.write(leased, bob, { answer, fail })),
  batch: (kv, leased, plain) => kv.batch([plain, leased], bob, new RequestMemory(kv.memory)),
  transaction: (kv, leased) => kv.transaction({ ...transaction, then: [leased] }, bob),
  'transaction of two partitions': (kv, leased, plain) =>
    kv.transaction({ ...transaction, then: [plain, leased] }, bob),
  'else branch': (kv, leased) => {
    const compare = [{ key: leased.key, exists: true, revision: undefined, version: undefined, value: undefined }];
    return kv.transaction({ ...transaction, compare, otherwise: [leased] }, bob);
  },
};

let nodes: Nodes;
/** The node of the other token. */
let at: string;

beforeAll(async () => void (nodes = await Nodes.start({ nodes: 4, replicationFactor: 3, partitions: 2 })));

async function world() {
  // The background work of the previous test would take the revision that is predicted here.
  await nodes.run(500);
  const [owner, other] = ['n1', at].map((name) => new Client(nodes, name, withoutAdministrators)) as [Client, Client];
  const near = Buffer.from(owner.keysIn(p1)[0]);
  const grant = async (): Promise<LeaseId> =>
    ((await owner.done(owner.kv.leases.grant({ ttlMs: 60_000, near }, ada))) as Lease).id;
  const next = { home: p1, revision: (await grant()).revision + 1 };
  return { owner, other, grant, next };
}

describe.each(nodeRoles)("through %s of the lease's home", (role) => {
  beforeAll(() => void (at = nodeWithRole(nodes, role, p1)));
  afterEach(() => expect(roleOf(nodes, at, p1)).toBe(role));

  describe.each([
    ['its home', p1, p2],
    ['another partition', p2, p1],
  ])('a lease that is granted to another token meanwhile takes no key in %s', (_, partition, elsewhere) => {
    test.each(Object.entries(writes))('from a slow %s', async (_name, write) => {
      const { owner, other, grant, next } = await world();
      const [ownKey, otherKey] = other.keysIn(partition, 2) as [string, string];
      let resume = (): void => undefined;
      const delay = new Promise<void>((resolve) => (resume = resolve));
      let isDelayed = false;
      other.before = (step) => (step === 'write' ? ((isDelayed = true), delay) : undefined);
      const plain = put(other.keysIn(elsewhere)[0], 'v');
      const writing = other.start(write(other.kv, put(otherKey, 'v', { lease: next }), plain));
      await nodes.until(() => isDelayed);
      expect(await grant()).toEqual(next);
      await owner.done(owner.kv.transaction({ ...transaction, then: [put(ownKey, 'v', { lease: next })] }, ada));
      resume();
      expect(JSON.stringify(await other.done(writing))).toContain('lease_not_found');
      expect(await owner.done(owner.kv.leases.getWithKeys(next, ada))).toMatchObject({ keys: [Buffer.from(ownKey)] });
    });
  });

  test('a lease that is granted to another token during the check is forbidden', async () => {
    const { other, grant, next } = await world();
    let resume: (() => void) | undefined;
    other.before = (step) => (step === 'point' ? new Promise((resolve) => (resume = resolve)) : undefined);
    const then = [put(other.keysIn(p1)[0], 'v', { lease: next })];
    const writing = other.start(other.kv.transaction({ ...transaction, then }, bob));
    await nodes.until(() => resume !== undefined);
    await grant();
    resume?.();
    expect(await other.done(writing)).toMatchObject({ code: 'forbidden' });
  });

  test('an id that has not been issued fails only its own put of a batch', async () => {
    const { other, next } = await world();
    const puts = [put('plain', 'v'), put('leased', 'v', { lease: { ...next, revision: 1e9 } })];
    expect(await other.done(other.kv.batch(puts, bob, new RequestMemory(other.kv.memory)))).toMatchObject({
      results: [{ result: { type: 'put' } }, { result: { reason: 'lease_not_found' } }],
    });
  });
});
