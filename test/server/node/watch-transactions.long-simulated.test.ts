/** Watches next to transactions across partitions, on whole nodes in virtual time. */
import { describe, expect, test } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { allowAll } from '../../../src/server/service/access.ts';
import type { KvBackend, ServicePorts } from '../../../src/server/service/backend.ts';
import { KvService } from '../../../src/server/service/kv-service.ts';
import { contenderKey } from '../../../src/server/service/locks/names.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { put } from '../../core/kv/partition.ts';
import { Listener } from './listener.ts';
import { Nodes } from './world.ts';

const portsOf = (nodes: Nodes, name: string): ServicePorts => nodes.node(name).servicePorts() as ServicePorts;

async function done<T>(nodes: Nodes, start: () => Promise<T>): Promise<T> {
  nodes.world.scheduler.maySettlePromises();
  return (await nodes.done(start(), 60_000)).outcome;
}

function transact(kv: KvService, ...then: Operation[]) {
  return kv.transaction({ type: 'transaction', compare: [], then, otherwise: [] }, clientContext(5000));
}

function nameIn(nodes: Nodes, partition: number, nameOf: (n: number) => string, keyOf = (name: string) => name) {
  const { backend } = portsOf(nodes, 'n1');
  let n = 0;
  while (backend.partitionOf(Buffer.from(keyOf(nameOf(n)))) !== partition) n += 1;
  return nameOf(n);
}

const ofKey = (nodes: Nodes, key: string) => new Listener(nodes, { type: 'key', bytes: Buffer.from(key) });

test('every node reports the revision that a transaction across partitions stored', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3, partitions: 2 });
  const keys = [1, 2].map((partition) => nameIn(nodes, partition, (n) => `k${n}`));
  const listeners = keys.map((key) => nodes.all.map(() => ofKey(nodes, key)));
  for (const ofOneKey of listeners) for (const [at, one] of ofOneKey.entries()) await one.watch(`n${at + 1}`);
  const kv = nodes.node('n1').kv() as KvService;
  const outcome = await done(nodes, () => transact(kv, ...keys.map((key) => put(key, 'v'))));
  await nodes.until(() => listeners.flat().every(({ versions }) => versions.length > 0));
  for (const [at, ofOneKey] of listeners.entries()) {
    const [revision] = ofOneKey[0]?.versions ?? [];
    expect(ofOneKey.map(({ versions }) => versions)).toEqual(Array(4).fill([revision]));
    expect(outcome).toMatchObject({ result: { results: { [at]: { revision } } } });
  }
});

test('a transaction over an expired key reports the expiry and then the put, with one revision', async () => {
  const nodes = await Nodes.start({ nodes: 3, replicationFactor: 3, partitions: 2 });
  const keys = [1, 2].map((partition) => nameIn(nodes, partition, (n) => `k${n}`));
  const listeners = keys.map((key) => ofKey(nodes, key));
  for (const listener of listeners) await listener.watch('n1');
  const kv = nodes.node('n1').kv() as KvService;
  await done(nodes, () => transact(kv, ...keys.map((key) => put(key, 'old', { ttlMs: 1 }))));
  await done(nodes, () => transact(kv, ...keys.map((key) => put(key, 'new'))));
  await nodes.until(() => listeners.every(({ told }) => told.filter((one) => one.startsWith('put')).length === 2));
  for (const [at, { told, versions }] of listeners.entries()) {
    expect(told).toEqual(['put', 'expire', 'put'].map((type) => `${type} ${keys[at]}`));
    expect(versions[2]).toBe(versions[1]);
  }
});

describe('while a transaction is stuck', () => {
  /** Its home, partition 1, is lost after the prepares. `locked` stays locked in a healthy partition. */
  async function start(lockedKeys = 1) {
    const nodes = await Nodes.start({ nodes: 5, replicationFactor: 1, partitions: 5 });
    const hostOf = (partition: number) =>
      nodes.world.map.partition(partition as PartitionId)?.replicas[0]?.nodeId ?? '';
    const healthy = [2, 3, 4, 5].find((partition) => hostOf(partition) !== hostOf(1)) ?? 0;
    const leader = hostOf(healthy);
    const remote = nodes.all.find(({ nodeId }) => nodeId !== leader && nodeId !== hostOf(1))?.nodeId ?? '';
    const tag = nameIn(nodes, healthy, (n) => `{t${n}}`);
    const lock = nameIn(
      nodes,
      healthy,
      (n) => `l${n}`,
      (name) => contenderKey(name, 'id').toString(),
    );
    const home = nameIn(nodes, 1, (n) => `k${n}`);
    const locked = Array.from({ length: lockedKeys }, (_, at) => `${tag}/locked/${at}`);
    const stick = async (): Promise<void> => {
      const ports = portsOf(nodes, hostOf(1));
      let isPrepared = false;
      const execute: KvBackend['execute'] = (request, options) => {
        const command = request.type === 'write' ? decodeCommand(request.body).command : undefined;
        isPrepared = command?.type === 'two_phase' && command.step !== 'prepare';
        return isPrepared ? new Promise(() => undefined) : ports.backend.execute(request, options);
      };
      const backend = new Proxy(ports.backend, {
        get: (target, method: keyof KvBackend) => (method === 'execute' ? execute : target[method].bind(target)),
      });
      nodes.world.scheduler.maySettlePromises();
      void transact(new KvService({ ...ports, backend }, allowAll), ...[home, ...locked].map((key) => put(key, 'v')));
      await nodes.until(() => isPrepared);
      nodes.node(hostOf(1)).kill();
    };
    return { nodes, leader, remote, tag, lock, locked: locked[0] ?? '', stick };
  }

  test.each([1, 100])('with %i keys, only watches of those keys fail to start', async (lockedKeys) => {
    const { nodes, leader, remote, tag, locked, stick } = await start(lockedKeys);
    await stick();
    for (const at of [leader, remote]) {
      const targets = [
        { type: 'prefix', bytes: Buffer.from(tag) },
        { type: 'key', bytes: Buffer.from(locked) },
        { type: 'key', bytes: Buffer.from(`${locked}/between`) },
        { type: 'prefix', bytes: Buffer.from(`${tag}/other/`) },
      ] as const;
      const synced: string[] = [];
      const kv = nodes.node(at).kv() as KvService;
      const ignore = (): void => undefined;
      const sink = {
        event: ignore,
        bookmark: ignore,
        end: ignore,
        queuedBytes: () => 0,
        drained: () => Promise.resolve(),
      };
      const outcomes = await done(nodes, () =>
        Promise.all(
          targets.map((target) => {
            const begin = () => ({ ...sink, synced: () => synced.push(target.type) });
            return kv.watch({ target, from: undefined, initial: true, begin }, clientContext(3000));
          }),
        ),
      );
      const conflict = { type: 'failed', outcome: { type: 'conflict' } };
      expect(outcomes).toMatchObject([conflict, conflict, { type: 'watching' }, { type: 'watching' }]);
      expect(synced.toSorted()).toEqual(['key', 'prefix']);
    }
  });

  test('watches of other keys get bookmarks, and a watch of its key ends with the cause', async () => {
    const { nodes, leader, remote, tag, locked, stick } = await start();
    const others = [ofKey(nodes, `${tag}/other`), ofKey(nodes, `${tag}/other`)] as const;
    const blocked = ofKey(nodes, locked);
    await others[0].watch(leader);
    await others[1].watch(remote);
    await blocked.watch(remote);
    await stick();
    const bookmarks = blocked.bookmarks;
    await nodes.run(2 * defaults.watch.contactMs);
    expect(blocked).toMatchObject({ ended: 'failed', bookmarks });
    for (const other of others) {
      expect(other.ended).toBeUndefined();
      expect(other.bookmarks).toBeGreaterThan(5);
    }
  });

  test('an unrelated lock in the same partition is granted', async () => {
    const { nodes, remote, lock, stick } = await start();
    await stick();
    const kv = nodes.node(remote).kv() as KvService;
    const request = { name: lock, lease: { ttlMs: 60_000 }, value: Buffer.alloc(0), waitMs: 0, stay: false };
    expect(await done(nodes, () => kv.locks.acquire(request, clientContext(5000)))).toMatchObject({ type: 'granted' });
  });
});
