/** Commands that follow changes, when their address comes to belong to another cluster, as after a restore. */
import { rmSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { startCluster } from '../start-cluster.ts';
import { said, start } from './program.ts';

it('watch and elect --observe exit with the cause, and offer no cursor', async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 1 });
  onTestFinished(() => cluster.close());
  const node = cluster.nodes[0]!;
  const commands = ['watch --initial', 'elect e --observe'].map((words) =>
    start([...words.split(' '), '--server', node.url, '--timeout', '30s']),
  );
  onTestFinished(() => commands.forEach(({ child }) => child.kill('SIGKILL')));
  await Promise.all(commands.map((command) => command.prints(/\n/)));

  await node.kill();
  rmSync(node.dataDir, { recursive: true });
  await node.restart();

  for (const { finished } of commands) {
    const { code, stderr } = await finished;
    expect.soft([code, ...said(stderr)]).toEqual([1, expect.stringContaining('Another cluster has taken over')]);
  }
});
