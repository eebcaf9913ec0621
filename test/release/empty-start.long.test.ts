/** A node of the newest release keeps a wiped initial member of the working tree from bootstrapping. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { freePorts } from '../../src/testing/ports.ts';
import { run } from '../cli/program.ts';
import { launch, workingTree } from './support/builds.js';
import { useRelease } from './support/upgrade.ts';

const release = useRelease();
const patience = { timeout: 60_000, interval: 250 };

test('the wiped node waits, and rejoins through the older one after a forced recovery', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const started: Awaited<ReturnType<typeof launch>>[] = [];
  onTestFinished(async () => {
    await Promise.all(started.map(({ node }) => node.kill()));
    rmSync(directory, { recursive: true });
  });
  const start = async (build: string, config: object) => {
    started.push(await launch(build, directory, config));
    return started.at(-1)!;
  };
  const ports = await freePorts(4);
  const listeners = (at: number) => ({
    http: { host: '127.0.0.1', port: ports[at] },
    peer: { host: '127.0.0.1', port: ports[at + 2] },
  });
  const [first, second] = ports.map((port) => `http://127.0.0.1:${port}`) as [string, string];
  const nodes = [{ nodeId: 'n1', http: first, peer: `127.0.0.1:${ports[2]}` }];
  const initial = { nodeId: 'n1', ...listeners(0), bootstrap: { partitions: 1, replicationFactor: 1, nodes } };
  const later = { nodeId: 'n2', ...listeners(1), join: [first] };
  const [n1, n2] = [await start(release, initial), await start(release, later)];
  await Promise.all([n1.ready, n2.ready]);

  await n1.node.kill();
  rmSync(join(directory, 'n1'), { recursive: true });
  const wiped = await start(workingTree, initial);
  await vi.waitFor(async () => {
    expect(await (await fetch(`${first}/readyz`)).json()).toMatchObject({ noData: { members: [second] } });
  }, patience);
  const { stdout } = await run(['doctor', '--server', first]);
  expect(stdout).toContain('flotilla recover --data <dataDir> --lost n1');
  expect(stdout).not.toMatch(/firewall|earlier release/);

  await n2.node.kill('SIGTERM');
  const recovery = ['--lost', 'n1', '--begin-empty', '--unsafe', '--cluster-name-is', 'dev'];
  expect(await run(['recover', '--data', join(directory, 'n2'), ...recovery])).toMatchObject({ code: 0, stderr: '' });
  await Promise.all([n2.node.start(), wiped.ready]);
}, 300_000);
