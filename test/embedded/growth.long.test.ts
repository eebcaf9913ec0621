/** A directory moves between `open` and `flotilla start`. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { supportedLevel } from '../../src/core/feature-levels.ts';
import { connect, type Store } from '../../src/client/connect.ts';
import { open } from '../../src/embedded/open.ts';
import { openForTool } from '../../src/embedded/tool.ts';
import { readChecked, writeChecked } from '../../src/storage/directory/checked-file.ts';
import { freePorts } from '../../src/testing/ports.ts';
import { ManualTerminal } from '../process/support/manual-terminal.ts';
import { startTimeoutMs } from '../start-cluster.ts';
import { root, runModule, runNode, scratchDirectory, type Application } from './application.ts';

async function start(...flags: string[]): Promise<Application & { url: string }> {
  const [port, peerPort] = await freePorts(2);
  const node = runNode(['dist/flotilla.js', 'start', '--port', `${port}`, '--peer-port', `${peerPort}`, ...flags]);
  await expect
    .poll(() => node.printed, { timeout: startTimeoutMs })
    .toHaveProperty('stdout', expect.stringMatching(/^ready/));
  return { ...node, url: `http://127.0.0.1:${port}` };
}

function kill({ child, exited }: Application): Application['exited'] {
  child.kill('SIGKILL');
  return exited;
}

function closedAtEnd(store: Store): Store {
  onTestFinished(() => store.close());
  return store;
}

it('loses nothing from a killed application to a cluster that has lost its first node', async () => {
  const parent = scratchDirectory();
  const directory = join(parent, 'app');
  const code = `
    const store = await open(directory, { timeoutMs: 60000 });
    let next = 0;
    for (let writer = 0; writer < 8; writer += 1) {
      void (async () => {
        for (let key; ; console.log(key)) await store.set((key = 'key/' + next++), key);
      })();
    }`;
  const application = runModule(code, directory);
  await expect.poll(() => application.printed.stdout.split('\n').length).toBeGreaterThan(300);
  const keys = (await kill(application)).stdout.split('\n').slice(0, -1);
  /** Checks all acknowledged keys, and adds one. */
  const expectAll = async (store: Store, stage: string): Promise<void> => {
    expect((await store.getMany(keys)).map((entry) => entry?.text())).toEqual(keys);
    await store.set(stage, stage);
    keys.push(stage);
  };

  const reopened = closedAtEnd(await open(directory));
  await expectAll(reopened, 'reopened');
  await reopened.close();

  const first = await start('--data', directory);
  await expect(open(directory)).rejects.toMatchObject({ code: 'directory_in_use' });
  const client = closedAtEnd(connect(first.url, { timeoutMs: 60_000 }));
  await expectAll(client, 'served');
  const joinAs = (nodeId: string) => start('--node-id', nodeId, '--data', join(parent, nodeId), '--join', first.url);
  const others = await Promise.all([joinAs('n2'), joinAs('n3')]);
  const raised = await runNode(['dist/flotilla.js', 'replicas', '3', '--wait', '--server', first.url]).exited;
  expect(raised).toMatchObject({ code: 0 });
  await expectAll(client, 'replicated');

  await kill(first);
  const message = expect.stringContaining('belongs to a cluster with n2, n3') as string;
  await expect(open(directory)).rejects.toMatchObject({ code: 'cluster_member', message });
  rmSync(directory, { recursive: true });
  const urls = others.map(({ url }) => url);
  await expectAll(closedAtEnd(connect(urls, { timeoutMs: 60_000 })), 'survived');
});

it('refuses the directories of members that a release wrote', async () => {
  const parent = scratchDirectory();
  execFileSync('tar', ['-xzf', join(root, 'test/release/ead60f5/data.tar.gz'), '-C', parent]);
  for (const name of ['n1', 'n4']) {
    expect(readdirSync(join(parent, name))).toContain('identity.json');
    await expect(open(join(parent, name))).rejects.toMatchObject({ code: 'cluster_member' });
  }
});

it('creates no store in the directory of a node that waits to join', async () => {
  const directory = scratchDirectory();
  const [port, peerPort] = await freePorts(2);
  const flags = ['--node-id', 'n2', '--data', directory, '--port', `${port}`, '--peer-port', `${peerPort}`];
  const waiting = runNode(['dist/flotilla.js', 'start', ...flags, '--set', 'join=[]']);
  await expect.poll(() => readdirSync(directory)).toContain('rebuilding.json');
  await kill(waiting);
  await expect(open(directory)).rejects.toThrow('is waiting to join a cluster');
});

it("opens a single server's directory under its own names, and raises an older feature level", async () => {
  const directory = scratchDirectory();
  const server = await start('--data', directory, '--node-id', 'solo', '--set', 'clusterName=shop');
  await closedAtEnd(connect(server.url)).set('key', '1');
  await kill(server);
  // The identity of the first release, which had no levels.
  const file = join(directory, 'identity.json');
  writeChecked(file, { ...(readChecked(file) as object), featureLevel: 1, activeLevel: undefined });
  const asCommand = openForTool(directory, { mayCreate: false, needsOneHost: false, timeoutMs: 30_000 });
  await expect(asCommand).rejects.toThrow('is at feature level 1, which a command does not raise');

  const store = closedAtEnd(await open(directory));
  expect(await store.cluster.upgradeStatus()).toMatchObject({ activeLevel: supportedLevel });
  expect((await store.increment('key')).value).toBe('2');
  expect(await store.status()).toMatchObject({ name: 'shop', nodes: [{ nodeId: 'solo' }] });
});

it('the examples in docs/guides/embedded.md work', async () => {
  const page = readFileSync(join(root, 'docs/guides/embedded.md'), 'utf8');
  const terminal = ManualTerminal.withoutCluster();
  onTestFinished(() => terminal.close());
  // The programs write the directory that the commands serve.
  const counts = [];
  for (const part of page.split(/\n## (?:Share a directory|Look inside)\n/))
    counts.push(await terminal.runExamples(part));
  expect(counts).toEqual([1, 1, 11]);
});
