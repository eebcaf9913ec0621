/** A batch with a key that a stalled transaction has locked, against a scripted partition. */
import { expect, it } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import { decodeCommand } from '../../../../src/core/kv/command.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Term } from '../../../../src/core/raft/types.ts';
import { runBatch } from '../../../../src/server/service/batch/run.ts';
import { dedupFor } from '../../../../src/server/service/idempotency.ts';

const partition = 1 as PartitionId;
const origin = { partition, term: 1 as Term, nodeId: 'n1' as NodeId };
const get = (key: string): Operation => ({ type: 'get', key: Buffer.from(key) });
const del = (key: string): Operation => ({
  type: 'delete',
  key: Buffer.from(key),
  conditions: { match: undefined, noneMatch: undefined },
});

function start(operations: Operation[], failOnStall: boolean) {
  const ran: string[] = [];
  const readSlots = { max: 4, used: 0 };
  let unlock = (): void => undefined;
  const unlocked = new Promise<void>((resolve) => (unlock = resolve));
  const execute = async (request: KvRequest): Promise<KvOutcome> => {
    const command = request.type === 'write' ? decodeCommand(request.body).command : undefined;
    const items = command?.type === 'batch' ? command.items.map(({ operation }) => operation) : undefined;
    const names = (items ?? [{ type: 'get', key: (request as { key: Uint8Array }).key }]).map(
      ({ type, key }) => `${type} ${Buffer.from(key).toString()}`,
    );
    if (names.some((name) => name.includes('locked'))) {
      if ('failOnStall' in request && request.failOnStall === true)
        return { type: 'conflict', partition, stalled: true };
      await unlocked;
    }
    ran.push(...names);
    if (items === undefined) return { type: 'value', origin, record: undefined, logTime: 0 };
    const results = items.map(() => ({ type: 'not_found' }) as const);
    return { type: 'done', origin, result: { type: 'batch', results }, logTime: 0, replayed: false };
  };
  const limits = { commandBytesMax: 2 ** 20, readBytesMax: 2 ** 20, readSlots, failOnStall };
  const ports = { partitionOf: () => partition, execute, maybeReserve: () => true, dedupOf: dedupFor('key') };
  return { ran, readSlots, unlock, results: runBatch(operations, { ...ports, ...limits }) };
}

const idle = () => new Promise((resolve) => setImmediate(resolve));
const lockedGets = Array.from({ length: 10 }, (_, n) => get(`locked${n}`));
const operations = [del('a'), del('locked'), del('b'), ...lockedGets, get('locked'), get('a'), del('locked'), del('c')];
/** The first write step is halved twice before `a` is apart from the locked key. */
const others = ['delete b', 'delete c', 'delete a', 'get a'];

it('runs the other keys first, holds no read slot while it waits, and keeps the order of the locked key', async () => {
  const { ran, readSlots, unlock, results } = start(operations, false);
  await idle();
  expect([ran, readSlots.used]).toEqual([others, 0]);
  unlock();
  expect((await results).map(({ type }) => type)).toEqual(operations.map(() => 'result'));
  expect(ran.filter((name) => name.endsWith('locked'))).toEqual(['delete locked', 'get locked', 'delete locked']);
});

it('with failOnStall, fails only the operations on locked keys', async () => {
  const { ran, results } = start(operations, true);
  await idle();
  expect(ran).toEqual(others);
  expect((await results).map((result) => result.type === 'failure' && result.cause)).toEqual(
    operations.map(({ key }) => Buffer.from(key).includes('locked') && { type: 'conflict', partition, stalled: true }),
  );
});
