/** Real nodes with the product's timing, whose preferred one freezes for 2 s in every 7. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { run } from '../../cli/program.ts';
import { startInZones } from '../../start-cluster.ts';

const patience = { timeout: 200_000, interval: 500 };

test('leaders stay off it, doctor says why, and they return once it is well', { timeout: 600_000 }, async () => {
  const settings = { placement: { leaderZones: ['c'] } };
  const layout = { zones: ['a', 'b', 'c'], roundTripMs: 2, partitions: 3 };
  const { cluster } = await startInZones({ ...layout, settings, failover: true });
  const [first, , sick] = cluster.nodes;
  const store = connect(first!.url);
  onTestFinished(() => store.close());
  const ledBySick = async (): Promise<number> => {
    const { metadata, partitions } = await store.status();
    return [metadata, ...partitions].filter((group) => group.leader === sick!.nodeId).length;
  };
  await expect.poll(ledBySick, patience).toBe(4);

  const ledAtFreeze: number[] = [];
  while (ledAtFreeze.length < 12 && ledAtFreeze.slice(-4).join() !== '0,0,0,0') {
    ledAtFreeze.push(await ledBySick());
    sick!.pause();
    await sleep(2000);
    sick!.resume();
    await sleep(5000);
  }
  expect(ledAtFreeze.slice(-4)).toEqual([0, 0, 0, 0]);
  expect((await cluster.request('GET', '/metrics')).text()).toContain('flotilla_node_unfit_to_lead{peer="n3"');
  const { stdout } = await run(['doctor', '--server', first!.url]);
  expect(stdout).toMatch(/WARN +leaders +leaders stay off n3, because it keeps/);
  expect(first!.stderr()).toContain('node is unfit to lead');

  await expect.poll(ledBySick, patience).toBe(4);
});
