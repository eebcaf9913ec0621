/** A lease with a key in another partition than its home, while one of the two is unavailable or outdated. */
import { describe, expect, test } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import { formatLeaseId } from '../../../../src/core/kv/leases.ts';
import { cleanUp, endLeases } from '../../../../src/server/service/leases/cleanup.ts';
import { LeasePartitions } from '../../../../src/server/service/leases/partitions.ts';
import { LeaseReaper } from '../../../../src/server/service/leases/reaper.ts';
import { Stubs } from '../../../../src/server/service/leases/stubs.ts';
import { refusal } from '../../../../src/server/service/refusal.ts';
import { settle } from '../../../cluster/virtual-clock.ts';
import { Partition, put } from '../../../core/kv/partition.ts';
import { done, grant, noLeader, p1, p2, scriptedPorts, serve, stepOf } from '../scripted-ports.ts';

class TwoPartitions {
  readonly home = new Partition();
  readonly other = new Partition();
  readonly id = grant(this.home);
  /** May return an outcome for a request, which is then not served. */
  instead: (request: KvRequest, partition: number) => KvOutcome | undefined = () => undefined;
  readonly ports = scriptedPorts((request) => {
    const partition = 'partition' in request ? request.partition : p1;
    return this.instead(request, partition) ?? serve(partition === p1 ? this.home : this.other, request);
  });
  readonly partitions = new LeasePartitions(this.ports, Infinity);

  /** Puts `k` in the other partition, whether or not its stub could be prepared. */
  async attach(): Promise<void> {
    await new Stubs(this.ports.clock).prepare(this.partitions, { id: this.id, partition: p2 }, () => undefined);
    this.other.apply(put('k', 'v', { lease: this.id }));
  }

  /** Ends the lease, and runs one cleanup. */
  async revoke(): Promise<void> {
    this.home.apply({ type: 'lease', step: 'end', ids: [this.id], owner: undefined });
    await cleanUp(this.partitions, p1, [...this.home.leases.values()]);
  }
}

test('a stub that its home has not registered takes no key, because no cleanup would find it', async () => {
  const world = new TwoPartitions();
  world.instead = (request) => (stepOf(request) === 'register' ? noLeader : undefined);
  await world.attach();
  expect(world.other.value('k')).toBeUndefined();
});

test('an ended lease keeps its record until its stub is closed, so that the next cleanup finds the key', async () => {
  const world = new TwoPartitions();
  await world.attach();
  world.instead = (_, partition) => (partition === p2 ? noLeader : undefined);
  await world.revoke();
  expect([world.home.leases.size, world.other.value('k')]).toEqual([1, 'v']);
  world.instead = () => undefined;
  await world.revoke();
  expect([world.home.leases.size, world.other.value('k')]).toEqual([0, undefined]);
});

test('a partition that does not respond does not delay the cleanup in another', async () => {
  const home = new Partition();
  home.apply({ type: 'lease', step: 'end', ids: [grant(home)], owner: undefined });
  const ended = Array.from(home.leases.values(), (lease) => ({ ...lease, stubs: [2, 3] }));
  const asked = new Set<number>();
  const ports = scriptedPorts(
    (request) => {
      if ('partition' in request) asked.add(request.partition);
      return new Promise(() => undefined);
    },
    { layout: () => ({ partition: (id: number) => ({ id }) }) as never },
  );
  void cleanUp(new LeasePartitions(ports, Infinity), p1, ended);
  await settle();
  expect(asked).toEqual(new Set([1, 2, 3]));
});

test('a lease that was renewed after its leader found it overdue keeps its key', async () => {
  const world = new TwoPartitions();
  await world.attach();
  await new LeaseReaper(world.ports).reap(p1, [...world.home.leases.values()]);
  expect(world.other.value('k')).toBe('v');
});

describe('the check of a stub', () => {
  async function keyAfterCheck(prepare: (world: TwoPartitions) => void): Promise<string | undefined> {
    const world = new TwoPartitions();
    await world.attach();
    prepare(world);
    await new LeaseReaper(world.ports).reap(p2, [...world.other.leases.values()]);
    return world.other.value('k');
  }

  test('deletes the key if the home has no such lease', async () => {
    expect(await keyAfterCheck(({ home }) => home.leases.clear())).toBeUndefined();
  });

  test('keeps the key if the home does not respond', async () => {
    const key = await keyAfterCheck((world) => {
      world.instead = (_, partition) => (partition === p1 ? noLeader : undefined);
    });
    expect(key).toBe('v');
  });

  test('does not believe a deposed leader of the home, which lacks the grant', async () => {
    const deposed = new Partition();
    const key = await keyAfterCheck((world) => {
      world.instead = (request, partition) =>
        partition === p1 && 'isTentative' in request ? serve(deposed, request) : undefined;
    });
    expect(key).toBe('v');
  });
});

test('one check of several stubs closes only that of the lease which is gone', async () => {
  const world = new TwoPartitions();
  world.instead = (request, partition) => {
    if (request.type !== 'leases' || request.query.type !== 'records') return undefined;
    const { leases } = partition === p1 ? world.home : world.other;
    return done({ type: 'leases', records: request.query.ids.flatMap((id) => leases.get(formatLeaseId(id)) ?? []) });
  };
  const ids = [world.id, grant(world.home), grant(world.home)];
  for (const [at, id] of ids.entries()) {
    await new Stubs(world.ports.clock).prepare(world.partitions, { id, partition: p2 }, () => undefined);
    world.other.apply(put(`k${at}`, 'v', { lease: id }));
  }
  world.home.leases.delete(formatLeaseId(ids[1]!));
  await new LeaseReaper(world.ports).reap(p2, [...world.other.leases.values()]);
  expect([...world.other.records.keys()]).toEqual(['k0', 'k2']);
});

test('a cleanup that has not ended the lease itself does not believe a deposed leader, which lacks the key', async () => {
  const world = new TwoPartitions();
  world.home.apply(put('k', 'v', { lease: world.id }));
  world.instead = (request) => ('isTentative' in request ? serve(new Partition(), request) : undefined);
  await world.revoke();
  expect(world.home.value('k')).toBeUndefined();
});

test("an ended lease keeps its record until the home's own keys are deleted", async () => {
  const world = new TwoPartitions();
  await world.attach();
  world.home.apply(put('own', 'v', { lease: world.id }));
  world.instead = (request, partition) => (partition === p1 && request.type === 'leases' ? noLeader : undefined);
  await world.revoke();
  expect(world.home.leases.size).toBe(1);
});

test('a revocation that a leader began before it shut down stays unknown if its repeat fails', async () => {
  const interrupted = { records: [], failure: refusal('shutting_down', 'This node is shutting down.') };
  const ports = scriptedPorts(() => noLeader, { delegate: () => Promise.resolve(interrupted as never) });
  const leases = { ids: [{ home: p1, revision: 7 }], owner: undefined };
  const ended = await endLeases(new LeasePartitions(ports, Infinity), p1, leases);
  expect(ended).toMatchObject({ failure: { code: 'outcome_unknown' }, isRepeated: true });
});
