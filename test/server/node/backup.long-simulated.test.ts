/** The cut of a backup on whole nodes, in virtual time. */
import { describe, expect, test } from 'vitest';
import type { BackupRecord } from '../../../src/api/backup/format.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { anonymous } from '../../../src/server/service/access.ts';
import type { RunningBackup } from '../../../src/server/service/backup/running-backup.ts';
import { cutExpiryMs } from '../../../src/server/service/backup/source.ts';
import { isRefusal } from '../../../src/server/service/refusal.ts';
import { findGap } from '../../tools/simulator/checkers/backup-check.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { put } from '../../core/kv/partition.ts';
import {
  keyIn,
  lead,
  lettersOf,
  n,
  startBackup,
  started,
  twoLeaders,
  untilAsked,
  write,
  writeBetweenHolds,
  writePastDeposedLeader,
} from './backup-world.ts';
import { Nodes } from './world.ts';

/** Takes the cut, and reads nothing yet. */
async function begin(nodes: Nodes, at: string): Promise<RunningBackup> {
  const request = { credentials: false, pauseMs: 200, deadlineAt: nodes.now() + 5000, isWanted: () => true };
  const starting = nodes.node(at).services()!.backups.start(anonymous, request);
  const { outcome } = await nodes.done(started(nodes, at, starting));
  if (isRefusal(outcome)) throw new Error(outcome.detail);
  return outcome;
}

async function finish(nodes: Nodes, at: string, backup: RunningBackup): Promise<Record<string, string>> {
  const records: BackupRecord[] = [];
  const read = async (): Promise<void> => {
    for await (const batch of backup.batches) records.push(...batch);
    backup.succeed();
  };
  const reading = started(nodes, at, read());
  await nodes.done(
    reading.catch(() => undefined),
    60_000,
  );
  await reading;
  return Object.fromEntries(records.map(({ key, value }) => [Buffer.from(key).toString()[0]!, value.toString()]));
}

describe('a cut is taken again', () => {
  test('if a client writes between the holds of two leaders', async () => {
    expect(await writeBetweenHolds()).toBe('xy');
  });

  test('if a leader was deposed without noticing', async () => {
    expect(await writePastDeposedLeader()).toBe('xy');
  });

  test('if another backup holds a partition', async () => {
    const nodes = await twoLeaders();
    await write(nodes, 'n1', put('a', 'v'));
    const backups = ['n1', 'n2', 'n3'].map((at) => startBackup(nodes, at));
    for (const backup of backups) expect(await lettersOf(nodes, backup)).toBe('a');
  });
});

describe('writes', () => {
  test('are queued during a cut, so it succeeds at once under load', async () => {
    const nodes = await twoLeaders();
    nodes.network.clog(n(3), n(2), 50);
    const backup = startBackup(nodes, 'n3');
    await untilAsked(nodes, 'backup.hold');
    await nodes.run(10);
    expect(await write(nodes, 'n1', put(keyIn(nodes, 1, 'x'), 'v'))).toSatisfy((ms: number) => ms > 30 && ms < 100);
    expect(await lettersOf(nodes, backup)).toBe('');
  });

  test('resume after the pause if the coordinator dies', async () => {
    const nodes = await twoLeaders();
    nodes.network.clog(n(3), n(2), 50);
    void startBackup(nodes, 'n3');
    await untilAsked(nodes, 'backup.hold');
    await nodes.run(10);
    nodes.node('n3').kill();
    expect(await write(nodes, 'n1', put(keyIn(nodes, 1, 'x'), 'v'))).toSatisfy((ms: number) => ms > 150 && ms < 250);
  });

  test('are not paused while a partition has no leader', async () => {
    const nodes = await twoLeaders();
    for (const name of ['n2', 'n3']) nodes.node(name).kill();
    expect(await lettersOf(nodes, startBackup(nodes, 'n1', { timeoutMs: 3000 }))).toMatch(/^no_leader: Partition 1 /);
  });
});

describe('a backup', () => {
  test('shows the state of its cut, durable or not, whatever happens until it is read', async () => {
    const nodes = await twoLeaders({ settings: { scrub: { everyMs: 500 } } });
    const [a, b, c] = [keyIn(nodes, 1, 'a'), keyIn(nodes, 1, 'b'), keyIn(nodes, 2, 'c')];
    await write(nodes, 'n1', put(a, 'durable'));
    await nodes.run(1000);
    await write(nodes, 'n1', put(b, 'staged'));
    const backup = await begin(nodes, 'n3');
    for (const key of [a, b, c]) await write(nodes, 'n1', put(key, 'later'));
    await lead(nodes, 1, n(2));
    await nodes.run(2 * cutExpiryMs);
    expect(await finish(nodes, 'n3', backup)).toEqual({ a: 'durable', b: 'staged' });
  });

  test('has the remaining TTLs and no expired keys', async () => {
    const nodes = await twoLeaders();
    await write(nodes, 'n1', put('long', 'v', { ttlMs: 60_000 }));
    await nodes.run(10_000);
    await write(nodes, 'n1', put('short', 'v', { ttlMs: 1 }));
    await nodes.run(2);
    const { outcome } = await nodes.done(startBackup(nodes, 'n3'));
    expect(outcome).toMatchObject([{ key: Buffer.from('long'), ttlMs: expect.closeTo(50_000, -3) as number }]);
  });

  test.each([0, 1000])('omits keys that were attached to a lease %i ms earlier, unless detached since', async (ms) => {
    const nodes = await twoLeaders();
    const [a, b, c] = [keyIn(nodes, 1, 'a'), keyIn(nodes, 1, 'b'), keyIn(nodes, 1, 'c')];
    const granting = nodes
      .node('n1')
      .kv()!
      .leases.grant({ ttlMs: 60_000, near: Buffer.from(a) }, clientContext(5000));
    const { outcome: lease } = await nodes.done(started(nodes, 'n1', granting));
    if (lease.type !== 'lease') throw new Error(lease.detail);
    for (const key of [a, b, c]) await write(nodes, 'n1', put(key, 'leased', { lease: lease.id }));
    await nodes.run(ms);
    await write(nodes, 'n1', put(b, 'detached'));
    const backup = await begin(nodes, 'n3');
    await write(nodes, 'n1', put(a, 'detached later'));
    expect(await finish(nodes, 'n3', backup)).toEqual({ b: 'detached' });
    expect(backup.leasedKeys()).toBe(2);
  });

  test('of 256 quiesced partitions takes one request per node and round', async () => {
    const nodes = await Nodes.start({ partitions: 256, settings: { raft: { quiesceTicks: 1 } } });
    await write(nodes, 'n1', put('a', 'v'));
    await nodes.run(1000);
    nodes.asked.length = 0;
    expect(await lettersOf(nodes, startBackup(nodes, 'n1'))).toBe('a');
    const rounds = nodes.asked.filter((line) => /hold|confirm/.test(line)).toSorted();
    expect(rounds).toEqual(['n2', 'n3'].flatMap((to) => [`n1>${to} backup.confirm`, `n1>${to} backup.hold`]));
  });

  test('fails if a source restarts', async () => {
    const nodes = await twoLeaders();
    const backup = await begin(nodes, 'n3');
    await nodes.restart('n2');
    await expect(finish(nodes, 'n3', backup)).rejects.toThrow('n2 no longer has its part of the cut');
  });

  test('is refused while a partition is closed for a restore', async () => {
    const nodes = await twoLeaders();
    nodes.network.clog(n(3), n(1), 100);
    const overtaken = startBackup(nodes, 'n3');
    await untilAsked(nodes, 'backup.hold');
    const key = Buffer.from(keyIn(nodes, 1, 'k'));
    const body = encodeCommand({ type: 'restore', step: 'close', attempt: 1 });
    const options = { route: 'forward', hops: 0, deadlineAt: nodes.now() + 5000 } as const;
    await nodes.done(nodes.node('n1').execute({ type: 'write', key, body }, options));
    expect(await lettersOf(nodes, overtaken)).toMatch(/^restoring: /);
    expect(await lettersOf(nodes, startBackup(nodes, 'n2'))).toMatch(/^restoring: /);
  });

  test('is refused beyond four at a time, until one ends or its coordinator has died', async () => {
    const nodes = await twoLeaders();
    const first = await begin(nodes, 'n1');
    for (let count = 1; count < 4; count += 1) await begin(nodes, 'n3');
    await expect(begin(nodes, 'n2')).rejects.toThrow('4 backups are already running');
    first.fail('The client left.');
    await nodes.run(10);
    await begin(nodes, 'n3');
    nodes.node('n3').kill();
    await expect(begin(nodes, 'n2')).rejects.toThrow('4 backups are already running');
    await nodes.run(cutExpiryMs);
    await begin(nodes, 'n2');
  });
});

test.each([
  [[], 0, undefined],
  [[1, 0], 2, undefined],
  [[6, 4, 5], 7, undefined],
  [[1], 0, 'not a prefix'],
  [[6, 4, 2], 0, 'not a prefix'],
  [[6, 6, 4, 5], 0, 'not a prefix'],
  [[1, 0], 3, '3 were acknowledged'],
  [[7, 8, 9], 0, 'only 8 have begun'],
])("the simulator's check of %j after %i acknowledged writes finds: %s", (numbers, least, finding) => {
  const gap = findGap(numbers, { keyCount: 3, least, most: 8 });
  expect(gap).toEqual(finding && expect.stringContaining(finding));
});
