/** An operator drains the last node of a zone, and is told what that exposes. */
import { expect, it } from 'vitest';
import { runInProcess } from '../../cli/in-process.ts';
import { startInZones } from '../../start-cluster.ts';

it('the drain, doctor, status and the metrics name the zone that must not fail', { timeout: 240_000 }, async () => {
  const { cluster } = await startInZones({ zones: ['a', 'a', 'b', 'c'], partitions: 2, roundTripMs: 10 });
  const flotilla = (line: string, node = cluster.nodes[0]!) => runInProcess([...line.split(' '), '--server', node.url]);
  const output = async (line: string) => (await flotilla(line)).stdout;
  const patiently = { timeout: 90_000, interval: 500 };
  const loss = 'losing zone a would stop 2 of 2 partitions and the metadata group';
  await expect
    .poll(() => output('doctor'), patiently)
    .toMatch(/^ok +zones +1 node may fail, or any one of zones a, b and c$/m);
  await expect.poll(() => output('status'), patiently).toMatch(/n4 .* c +a: [\d.]+ ms, b: [\d.]+ ms\n/);

  // At least one of the two forwards the request to the controller.
  for (const node of cluster.nodes.slice(0, 2)) {
    expect((await flotilla('node drain n4 --dry-run', node)).stdout).toContain(
      `Afterwards, 1 node may fail, or zone b; ${loss}.`,
    );
  }
  const drained = await flotilla('node drain n4');
  expect([drained.code, drained.stdout]).toEqual([0, expect.stringMatching(/^risk: .* loss of zone a\./m)]);
  await expect.poll(() => output('status'), patiently).toMatch(new RegExp(`n4 +removed[^]*or zone b; ${loss}`));

  const doctor = await flotilla('doctor --strict');
  expect([doctor.code, doctor.stdout]).toEqual([1, expect.stringMatching(`WARN +zones +${loss}\n.*another zone`)]);
  expect((await cluster.request('GET', '/v1/cluster')).json()).toHaveProperty('survival.zones.0.mayFail', false);
  expect(String((await cluster.request('GET', '/metrics')).body)).toContain('zone_loss_tolerated{lost_zone="a"} 0');
});
