/** Increments on whole nodes, in virtual time. The stories of `seeded/backup.ts` cover leases and transactions. */
import { describe, expect, test, vi } from 'vitest';
import { nodeAccount } from '../../../src/cluster/scheduler/account.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { backupLimits } from '../../../src/api/limits.ts';
import { del, put, touch, transaction } from '../../core/kv/partition.ts';
import { cutAt, incrementSince, keyIn, lead, n, twoLeaders, write } from './backup-world.ts';
import { moves, numbered, SplitWorld, stays } from './split-world.ts';
import { Nodes } from './world.ts';

const shortLogs = { raft: { logKeepEntries: 10, logKeepBytes: 2000, compactEntriesMin: 5 } };

async function writeMany(nodes: Nodes): Promise<void> {
  for (let count = 0; count < 50; count += 1) await write(nodes, 'n1', put('a', String(count)));
  await nodes.run(2000);
}

describe('an increment', () => {
  test('has each changed key once, also after a change of leader, and no other key', async () => {
    const nodes = await twoLeaders();
    const [a, b, c, d] = [keyIn(nodes, 1, 'a'), keyIn(nodes, 2, 'b'), keyIn(nodes, 1, 'c'), keyIn(nodes, 2, 'd')];
    for (const key of [a, b, c]) await write(nodes, 'n1', put(key, 'old'));
    const base = await cutAt(nodes, 'n3');
    for (const value of ['1', '2']) await write(nodes, 'n1', put(a, value));
    await write(nodes, 'n1', del(b));
    await lead(nodes, 1, n(3));
    await nodes.run(1000);
    await write(nodes, 'n1', put(d, 'staged', { contentType: 'text/plain' }));
    expect(await incrementSince(nodes, base)).toBe('a=2 b deleted d=staged');
  });

  test('is empty if keys have only expired, and has those that were touched or expired after a write', async () => {
    const world = await SplitWorld.start();
    const { nodes } = world;
    await world.batch([put('e', 'v', { ttlMs: 500 }), put('t', 'v', { ttlMs: 60_000 }), put('w', 'v')]);
    const base = await cutAt(nodes, 'n1');
    await nodes.run(5000);
    expect(await incrementSince(nodes, base)).toBe('');
    await world.batch([touch('t', 120_000), put('w', 'short', { ttlMs: 1 })]);
    await nodes.run(2);
    expect(await incrementSince(nodes, base)).toBe('t=v w deleted');
  });

  test('spans pages', async () => {
    const world = await SplitWorld.start();
    const base = await cutAt(world.nodes, 'n1');
    await world.fill(numbered('k', 600));
    for (const key of ['x', 'y', 'z']) await world.write(put(key, 'v'.repeat(400_000)));
    expect((await incrementSince(world.nodes, base)).split(' ').filter((one) => one.includes('='))).toHaveLength(603);
  });

  test('does not delete a moved key whose touch the parent has refused', async () => {
    const world = await SplitWorld.start();
    await world.fill([stays, moves]);
    await world.split();
    const base = await cutAt(world.nodes, 'n1');
    const body = encodeCommand(transaction(touch(moves, 1000)));
    const { nodes } = world;
    const parent = nodes.replica(nodes.leaders()[0]!);
    const before = parent.machineState().appliedIndex;
    await nodes.done(
      new Promise((answer) =>
        parent.submit({ body }, { deadlineAt: nodes.now() + 5000, account: nodeAccount, answer }),
      ),
    );
    expect(parent.machineState().appliedIndex).toBe(before + 1);
    expect(await incrementSince(nodes, base)).toBe('');
  });
});

describe('a position expires', () => {
  test('with a split', async () => {
    const world = await SplitWorld.start();
    await world.fill([stays, moves]);
    const base = await cutAt(world.nodes, 'n1');
    await world.split();
    expect(await incrementSince(world.nodes, base)).toMatch(/^cursor_expired: A partition has been split/);
  });

  test.each([
    ['generation', 1, 'restored or force-recovered'],
    ['index', 1000, 'older copy'],
    ['fingerprint', 1, 'older copy'],
    ['logTime', 60_000, 'has lost time'],
  ] as const)('if its %s is not of this history', async (field, by, cause) => {
    const nodes = await Nodes.start();
    await write(nodes, 'n1', put('a', 'v', { ttlMs: 600_000 }));
    const base = await cutAt(nodes, 'n1');
    const marks = base.position.marks.map((mark) => ({ ...mark, [field]: mark[field] + by }));
    const refused = await incrementSince(nodes, { ...base, position: { ...base.position, marks } });
    expect(refused).toMatch(new RegExp(`^cursor_expired: .*${cause}`));
  });

  test('not when log time goes back in a partition without TTLs', async () => {
    const nodes = await Nodes.start();
    await write(nodes, 'n1', put('a', 'v'));
    await nodes.run(60_000);
    const base = await cutAt(nodes, 'n1');
    for (const node of nodes.all) node.kill();
    for (const node of nodes.all) node.start();
    await nodes.until(() => nodes.leaders().length === 1);
    expect((await cutAt(nodes, 'n1')).position.marks[0]!.logTime).toBeLessThan(base.position.marks[0]!.logTime);
    expect(await incrementSince(nodes, base)).toBe('');
  });

  test('if the log cannot name the touches of a transaction, because its prepare is compacted', async () => {
    const nodes = await Nodes.start();
    const { changes } = await nodes.lead('n1');
    const base = await cutAt(nodes, 'n1');
    await write(nodes, 'n1', put('a', 'v'));
    vi.spyOn(changes, 'readKeys').mockReturnValue({ entries: [undefined], bytes: 1 });
    expect(await incrementSince(nodes, base)).toMatch(/^cursor_expired: .*compacted/);
  });

  test('if the keys exceed their memory', async () => {
    const world = await SplitWorld.start();
    const base = await cutAt(world.nodes, 'n1');
    await world.fill(numbered('k', 100));
    const { changedKeyBytesMax } = backupLimits;
    Object.assign(backupLimits, { changedKeyBytesMax: 5000 });
    const refused = await incrementSince(world.nodes, base).finally(() =>
      Object.assign(backupLimits, { changedKeyBytesMax }),
    );
    expect(refused).toMatch(/^cursor_expired: Too many keys/);
  });

  test.each([
    [0, 30_000],
    [120_000, 110_000],
  ])('only after its hold of %i ms, on whichever replica leads', async (holdMs, heldMs) => {
    const nodes = await Nodes.start({ settings: shortLogs });
    await nodes.lead('n1');
    const base = await cutAt(nodes, 'n1', { holdMs });
    await nodes.run(heldMs);
    await writeMany(nodes);
    await nodes.lead('n2');
    expect(await incrementSince(nodes, base)).toBe('a=49');
    await nodes.run(60_000);
    await writeMany(nodes);
    expect(await incrementSince(nodes, base)).toMatch(/^cursor_expired: The log of partition 1 has been compacted/);
  });
});
