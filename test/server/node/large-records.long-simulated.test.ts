/** Session records stay bounded, records of any size reach a new replica, and a failing transfer is reported. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { positionKey, sessionId, sessionKey } from '../../../src/api/session-keys.ts';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import { dedupFor } from '../../../src/server/service/idempotency.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { StagingArea } from '../../../src/storage/snapshot/staging-area.ts';
import { get, increment, put } from '../../core/kv/partition.ts';
import { Nodes, p1 } from './world.ts';

const megabyte = 'x'.repeat(1024 * 1024);

function transactionOf(...then: Operation[]): TransactionCommand {
  return { type: 'transaction', compare: [], then, otherwise: [] };
}

async function start() {
  const nodes = await Nodes.start({ settings: { raft: { logKeepEntries: 5, compactEntriesMin: 3 } } });
  await nodes.lead('n1');
  const node = nodes.node('n1');
  const id = sessionId(Math.floor(node.servicePorts()!.clock.wallMs()), Buffer.alloc(10));
  const done = async <T>(work: Promise<T>): Promise<T> => {
    nodes.world.scheduler.maySettlePromises();
    return (await nodes.done(node.counted(work))).outcome;
  };
  const keyAt = (position: number, sequence = 1): string => positionKey(sessionKey(id, 0, sequence), position);
  /** Proposes a transaction under the name that earlier versions give it. */
  const propose = (transaction: TransactionCommand, key?: string): Promise<KvOutcome> => {
    const body = encodeCommand(transaction, key === undefined ? undefined : dedupFor(key)(transaction));
    const options = { route: 'forward', deadlineAt: nodes.now() + 5000, hops: 0 } as const;
    return done(node.execute({ type: 'write', partition: p1, body }, options));
  };
  const run = (transaction: TransactionCommand, key: string) =>
    done(node.kv()!.transaction(transaction, clientContext(5000, key)));
  const rebuild = async (): Promise<void> => {
    for (let n = 0; n < 20; n += 1) await propose(transactionOf(put('small', `${n}`)));
    await nodes.run(3000);
    const { nodeId } = nodes.node('n3');
    nodes.replaceMachine(nodeId).start();
    await nodes.run(3000);
    const member = { nodeId, http: 'http://n3:1', peer: 'n3:1', labels: {}, weight: 1 };
    const options = { dryRun: false, deadlineAt: nodes.now() + 5000 };
    await done(node.admin()!.changeCluster({ type: 'add_node', node: member }, options));
  };
  return { nodes, node, done, keyAt, propose, run, rebuild };
}

describe('transactions at further positions of a session request', () => {
  test("keep their results out of the session's record", async () => {
    const { nodes, keyAt, propose, run, rebuild } = await start();
    await propose(transactionOf(put('big', megabyte)));
    const read = transactionOf(get('big'));
    for (const replayed of [false, true]) {
      for (const position of [0, 1, 2, 3, 4, 5, 6, 7, 8]) {
        expect(await run(read, keyAt(position))).toMatchObject({ replayed, result: { results: [{ type: 'value' }] } });
      }
    }
    const staging = vi.spyOn(StagingArea.prototype, 'stage');
    onTestFinished(() => staging.mockRestore());
    await rebuild();
    await nodes.until(() => nodes.node('n3').replica(p1)?.machineState().keys === 2, 30_000);
    const largestChunkBytes = Math.max(...staging.mock.calls.map(([chunk]) => chunk.length));
    expect(Math.floor(largestChunkBytes / megabyte.length)).toBe(1);
  });

  test('apply once, whichever version gets the retry', async () => {
    const { keyAt, propose, run } = await start();
    const add = transactionOf(increment('n', 1n));
    await propose(add, keyAt(1));
    expect(await run(add, keyAt(1))).toMatchObject({ replayed: true });
    expect(await run(add, keyAt(2))).toMatchObject({ replayed: false });
    expect(await propose(add, keyAt(2))).toMatchObject({ result: { type: 'key_reused' } });
    expect(await run(transactionOf(get('n')), keyAt(2))).toMatchObject({ result: { type: 'key_reused' } });
    expect(await run(transactionOf(get('n')), keyAt(0, 2))).toMatchObject({
      result: { results: [{ record: { value: Buffer.from('2') } }] },
    });
    expect(await run(add, keyAt(2))).toMatchObject({ result: { type: 'session_expired' } });
  });
});

describe('a new replica', () => {
  test.each([5, 9])('receives a session record of %i MiB', async (positions) => {
    const { nodes, keyAt, propose, rebuild } = await start();
    await propose(transactionOf(put('big', megabyte)));
    for (let at = 0; at < positions; at += 1) await propose(transactionOf(get('big')), keyAt(at));
    await rebuild();
    await nodes.until(() => nodes.node('n3').replica(p1)?.machineState().remembered === 1, 30_000);
    expect(nodes.asked).toContain('n1>n3 snapshot.fragment');
  });

  test('whose transfer keeps failing shows the cause in the operations', async () => {
    const { nodes, node, done, rebuild } = await start();
    const staging = vi.spyOn(StagingArea.prototype, 'begin').mockRejectedValue(new Error('bad sector'));
    onTestFinished(() => staging.mockRestore());
    await rebuild();
    await nodes.run(15_000);
    const admin = node.admin()!;
    const { operations } = (await done(admin.operations(admin.nowMs() + 1000))) as { operations?: unknown };
    staging.mockRestore();
    expect(JSON.stringify(operations)).toMatch(/snapshot transfer has failed \d+ times: staging failed: bad sector/);
    await nodes.until(() => nodes.node('n3').replica(p1)?.machineState().keys === 1, 30_000);
  });
});
