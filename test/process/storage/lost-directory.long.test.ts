/** A running node whose files are deleted or replaced, or whose disk hangs. */
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { FaultyDisks } from '../../tools/chaos/disk.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { runNode } from '../../embedded/application.ts';

async function expectExit(node: TestNode, cause: string): Promise<void> {
  await expect.poll(() => node.stderr()).toContain(cause);
  expect(await node.exited()).toMatchObject({ code: 74 });
}

it('a node exits when its log is deleted', async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 1 });
  onTestFinished(() => cluster.close());
  const [node] = cluster.nodes as [TestNode];
  const log = join(node.dataDir, 'log');
  for (const name of fs.readdirSync(log)) if (/\.(wal|log)$/.test(name)) fs.rmSync(join(log, name));
  await expectExit(node, 'was deleted, moved or unmounted');
});

describe('among three nodes', () => {
  let directory: string;
  let disks: FaultyDisks | string;
  let cluster: TestCluster;

  beforeAll(async () => {
    // LD_PRELOAD cannot name a path with a space.
    directory = fs.mkdtempSync(join(tmpdir(), 'flotilla-disks-'));
    disks = FaultyDisks.prepare(directory);
    cluster = await startCluster({
      failover: true,
      partitions: 3,
      environment: (nodeId) => (typeof disks === 'string' ? {} : disks.environment(nodeId)),
    });
  });
  afterAll(async () => {
    await cluster.close();
    fs.rmSync(directory, { recursive: true });
  });

  it('a member whose directory is moved away exits, writes nothing in its place, and returns with it', async () => {
    const node = await cluster.mostLeading();
    fs.renameSync(node.dataDir, `${node.dataDir}.moved`);
    fs.mkdirSync(node.dataDir);
    await expectExit(node, `${node.dataDir} was `);
    expect(fs.readdirSync(node.dataDir)).toEqual([]);
    fs.renameSync(`${node.dataDir}.moved`, node.dataDir);
    await node.restart();
    await cluster.waitReady();
    expect(node.stderr()).not.toContain('quarantined');
  });

  it('/readyz and doctor name a disk that hangs, until it responds again', async ({ skip }) => {
    if (typeof disks === 'string') return skip(disks);
    const [healthy, node] = cluster.nodes as [TestNode, TestNode];
    const statusOf = async (path: string, asked: TestNode): Promise<number> =>
      (await cluster.request('GET', path, { node: asked })).status;
    disks.set(node.nodeId, { stalled: true });
    // The node notices at its next write. The client finds the leader, which the previous test has moved.
    await using store = connect(healthy.url, { timeoutMs: 60_000 });
    const written = store.set('key', 'value');
    await expect
      .poll(async (): Promise<unknown> => (await fetch(`${node.url}/readyz`)).json())
      .toMatchObject({
        status: 'not_ready',
        reasons: expect.arrayContaining([expect.stringContaining(`the disk of ${node.dataDir}`)]) as unknown,
        diskStalledMs: expect.any(Number) as unknown,
      });
    expect([await statusOf('/readyz', node), await statusOf('/livez', node)]).toEqual([503, 200]);
    await expect.poll(() => statusOf('/readyz', healthy)).toBe(200);
    const doctor = await runNode(['dist/flotilla.js', 'doctor', '--server', healthy.url]).exited;
    expect(doctor.stdout).toMatch(
      new RegExp(`^FAIL +disk +${node.nodeId}: the disk has not responded for \\d+ s`, 'm'),
    );
    disks.set(node.nodeId, {});
    await expect.poll(() => statusOf('/readyz', node)).toBe(200);
    await written;
  });
});
