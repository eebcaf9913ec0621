/**
 * One replica is corrupt while the rest of its node is intact: it stops, its group continues without it, and it is
 * replaced. The world's checkers verify that no message comes from a removed replica, and that the replacement is
 * intact.
 */
import { expect, test } from 'vitest';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { unconditional } from '../../../src/core/kv/types.ts';
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from '../../server/node/clients.ts';
import { scrub, staleRead, startDamageable, turnBit } from '../../server/node/corrupt-replicas.ts';
import { p1, Nodes } from '../../server/node/world.ts';

const withinMs = 10_000;

const statusOf = (nodes: Nodes, name: string) => {
  const own = nodes.node(name).admin()?.readiness();
  return { ready: own?.ready, reasons: own?.reasons.join('; ') };
};
const quarantined = (nodes: Nodes): string[] => nodes.differing.map(({ nodeId }) => nodeId);
const idOn = (nodes: Nodes, name: string): number | undefined => nodes.node(name).replica(p1)?.replicaId;
const isWhole = (nodes: Nodes, name: string): boolean => nodes.node(name).admin()?.readiness().ready === true;

async function put(nodes: Nodes, at: string, value: string): Promise<string> {
  nodes.world.scheduler.maySettlePromises();
  const key = Buffer.from('key');
  const operation = { type: 'put', key, value: Buffer.from(value), contentType: '', ttlMs: 0 } as const;
  const body = encodeCommand({ ...operation, conditions: unconditional });
  const asked = nodes
    .node(at)
    .execute({ type: 'write', key, body }, { route: 'forward', deadlineAt: nodes.now() + 1500, hops: 0 });
  let told = '';
  void asked.then(({ type }) => (told = type));
  await nodes.until(() => told !== '');
  return told;
}

test.each(['n3', 'n1'])(
  '%s differs from a majority: its node stays, and gets an intact replica again',
  async (name) => {
    const nodes = await startDamageable();
    const before = idOn(nodes, name) ?? 0;
    nodes.rot(name, 'key-7', () => undefined);
    await nodes.until(() => quarantined(nodes).length > 0, withinMs);
    expect(idOn(nodes, name)).toBeUndefined();
    expect(statusOf(nodes, name)).toMatchObject({
      ready: false,
      reasons: expect.stringMatching(/partition 1: the local replica was quarantined .*differs from that of/) as string,
    });
    await nodes.until(() => isWhole(nodes, name), withinMs);
    expect(idOn(nodes, name)).toBeGreaterThan(before);
    await nodes.until(() => nodes.leaders().length > 0);
    expect(await put(nodes, name, 'later')).toBe('done');
    await nodes.run(3 * scrub.everyMs);
    expect(quarantined(nodes)).toEqual([name]);
    expect(nodes.node(name).starts).toBe(2);
  },
);

test('a corrupt record quarantines the whole directory while all other nodes are healthy', async () => {
  const nodes = await startDamageable();
  turnBit(nodes, 'n3');
  await expect(nodes.run(withinMs)).rejects.toThrow('value of key "key-7" is corrupt');
  expect(quarantined(nodes)).toEqual([]);
});

test('the replica stays stopped across restarts, and is replaced once a majority is available', async () => {
  const nodes = await startDamageable();
  const before = idOn(nodes, 'n3') ?? 0;
  nodes.node('n2').kill();
  await nodes.run(50);
  turnBit(nodes, 'n3', 'key-9');
  const told = nodes.until(() => quarantined(nodes).length > 0, withinMs);
  // The read detects the corruption, and another node serves it.
  expect(await staleRead(nodes, 'n3', 'key-9')).toBe('n1');
  await told;
  for (let start = 0; start < 3; start += 1) {
    nodes.node('n3').kill();
    nodes.node('n3').start();
    await nodes.run(3000);
    expect(idOn(nodes, 'n3')).toBeUndefined();
    expect(statusOf(nodes, 'n3').reasons).toMatch(/a majority is unavailable/);
  }
  expect(await staleRead(nodes, 'n3', 'key-1')).toBe('n1');
  // n1 alone is not a majority of three, and n3 does not vote.
  expect(nodes.leaders()).not.toContain('n3');
  nodes.node('n2').start();
  await nodes.until(() => isWhole(nodes, 'n3'), 2 * withinMs);
  expect(idOn(nodes, 'n3')).toBeGreaterThan(before);
});

test('a quarantine that cannot be made durable ends the whole node instead', async () => {
  const nodes = await startDamageable();
  nodes.node('n2').kill();
  await nodes.run(50);
  nodes.node('n3').disk.quarantine.put = () => {
    throw new Error('the disk failed');
  };
  turnBit(nodes, 'n3', 'key-9');
  nodes.asked.length = 0;
  await expect(staleRead(nodes, 'n3', 'key-9')).rejects.toThrow('value of key "key-9" is corrupt');
  expect(quarantined(nodes)).toEqual([]);
  expect(nodes.asked.filter((call) => call.endsWith('replica.leave'))).toEqual([]);
});

test('a scan that meets a corrupt record ends only that replica while another node is down', async () => {
  const nodes = await startDamageable();
  nodes.node('n2').kill();
  await nodes.run(50);
  turnBit(nodes, 'n1');
  nodes.world.scheduler.maySettlePromises();
  const range = { from: Buffer.from('key'), reverse: false, limit: 100, bytesMax: 1e6, keysOnly: false };
  const options = { route: 'forward', deadlineAt: nodes.now() + 1500, hops: 0 } as const;
  const scanned = nodes
    .node('n1')
    .execute({ type: 'range', partition: p1, range: { ...range, to: undefined } }, options);
  expect((await nodes.done(scanned)).outcome.type).toBe('no_leader');
  expect(quarantined(nodes)).toEqual(['n1']);
  expect(statusOf(nodes, 'n1').reasons).toMatch(/value of key "key-7" is corrupt/);
});

test('so does a snapshot for a follower', async () => {
  const short = { logKeepEntries: 4, logKeepBytes: 1024, compactEntriesMin: 4 };
  const nodes = await Nodes.start({ settings: { raft: short } });
  nodes.node('n3').kill();
  const { lastIndex } = nodes.replica('n1').status();
  await new Clients(nodes, new Random(1, 'clients')).write(40);
  await nodes.until(() => nodes.replica('n1').status().firstIndex > lastIndex + 1);
  await nodes.restart('n1');
  await nodes.lead('n1');
  turnBit(nodes, 'n1');
  nodes.node('n3').start();
  nodes.node('n2').kill();
  await nodes.until(() => quarantined(nodes).length > 0, withinMs);
  expect(quarantined(nodes)).toEqual(['n1']);
  expect(statusOf(nodes, 'n1').reasons).toMatch(/value of key "key-7" is corrupt/);
});

test('a quarantined majority stops that partition and is reported, and the metadata group continues', async () => {
  const nodes = await startDamageable();
  nodes.node('n1').kill();
  await nodes.run(50);
  // Corrupt both before any read, because a value that was read once is cached.
  for (const name of ['n2', 'n3']) turnBit(nodes, name);
  for (const name of ['n2', 'n3']) await staleRead(nodes, name, 'key-7');
  expect(quarantined(nodes)).toEqual(['n2', 'n3']);
  nodes.node('n1').start();
  await nodes.run(5000);
  expect(nodes.leaders()).toEqual([]);
  expect(await put(nodes, 'n1', 'never')).toBe('no_leader');
  for (const name of ['n2', 'n3']) expect(statusOf(nodes, name).reasons).toMatch(/a majority is unavailable/);
  const operations = nodes
    .node('n1')
    .admin()
    ?.operations(nodes.now() + 1000);
  const found: string[] = [];
  void operations?.then(({ type }) => found.push(type));
  await nodes.until(() => found.length > 0);
  expect(found).toEqual(['operations']);
});
