/** The commands for the splits of a store whose application is not running. */
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { open } from '../../src/embedded/open.ts';
import { startCluster } from '../start-cluster.ts';
import { run } from '../cli/program.ts';
import { addBallast, slowCopies } from '../process/support/slow-splits.ts';
import { unpackRecorded } from '../release/support/recorded-store.ts';

/** Only a server can be told to copy slowly. */
async function directoryDuringSplit(): Promise<string> {
  const cluster = await startCluster({ nodes: 1, partitions: 1, settings: slowCopies });
  onTestFinished(() => cluster.close());
  const node = cluster.nodes[0]!;
  await using store = connect(node.url, { timeoutMs: 30_000 });
  await addBallast(store);
  await store.cluster.splitPartition(1);
  await node.kill();
  return node.dataDir;
}

it('does not warn of a split that waits for the application, cancels it, and splits again', async () => {
  const flags = ['--data', await directoryDuringSplit(), '--timeout', '30s'];
  const flotilla = async (line: string) => {
    const { stdout, stderr } = await run([...line.split(' '), ...flags]);
    return stdout + stderr;
  };
  await expect.poll(() => flotilla('doctor')).toMatch(/ok +partitions .*waits until an application/);
  const advice = `To finish it now, run: flotilla partition count 2 --wait --data ${flags[1]}\n`;
  expect(await flotilla('partition count --wait')).toContain(advice);
  expect(await flotilla('partition split 1 --dry-run')).toContain('split off partition 2');
  expect(await flotilla('partition cancel')).toContain('partition 1: the split into 1 and 2 is cancelled\n');
  expect(await flotilla('ops')).toContain('the split of partition 1 into 1 and 2 was cancelled\n');
  expect(await flotilla('partition split 1 --wait')).toContain('partitions: 2, auto off\n');
});

it('changes no partition of a store whose level only the application may raise', async () => {
  const directory = unpackRecorded('2c9f3268', 'shared');
  const cancel = () => run(['partition', 'cancel', '--data', directory, '--timeout', '30s']);
  expect((await cancel()).stderr).toMatch(/needs feature level 6, but the store is at level 4.*A program that opens/);
  await (await open(directory, { shared: true, timeoutMs: 30_000 })).close();
  expect((await cancel()).stderr).not.toContain('feature level');
});
