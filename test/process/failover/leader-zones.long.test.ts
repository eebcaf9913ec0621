/** Real nodes under load, 80 ms apart, whose preferred zone is cut off and reconnected. */
import { expect, onTestFinished, test } from 'vitest';
import { leaderZoneFindings } from '../../../src/cli/doctor/leader-zones-check.ts';
import { connect } from '../../../src/client/connect.ts';
import { startLoad } from '../../tools/chaos/load.ts';
import { startInZones } from '../../start-cluster.ts';
import { violations } from '../../chaos/violations.ts';

const patience = { timeout: 60_000, interval: 200 };

test('the other zones serve meanwhile, and the leaders return', { timeout: 240_000 }, async () => {
  const settings = { placement: { leaderZones: ['c'], evenLeadersAfterMs: 0 } };
  const { zones, cluster } = await startInZones({
    zones: ['a', 'b', 'c'],
    roundTripMs: 80,
    partitions: 3,
    settings,
    failover: true,
  });
  const store = connect(cluster.nodes[0]!.url);
  onTestFinished(() => store.close());
  const diagnosis = async () => {
    const [status, stats] = await Promise.all([store.status(), store.cluster.stats()]);
    return leaderZoneFindings({ status, stats }).map(({ message }) => message);
  };
  const leaders = async () => {
    const { metadata, partitions } = await store.status();
    return [metadata, ...partitions].map((group) => group.leader);
  };
  const load = await startLoad({
    cluster,
    writersPerPartition: 2,
    writesPerSecond: 50,
    readsPerSecond: 50,
    timeoutMs: 1000,
  });
  const acknowledged = () => load.writes.filter(({ outcome }) => outcome === 'acknowledged').length;
  await expect.poll(leaders, patience).toEqual(['n3', 'n3', 'n3', 'n3']);
  await expect
    .poll(() => store.cluster.stats(), patience)
    .toMatchObject(cluster.nodes.map(() => ({ leaderZones: ['c'] })));

  zones.cutOff('c');
  await expect.poll(diagnosis, patience).toEqual([expect.stringContaining('lead 3 partitions and the metadata group')]);
  await expect.poll(acknowledged, patience).toBeGreaterThan(acknowledged() + 20);

  zones.reconnect('c');
  await expect.poll(leaders, patience).toEqual(['n3', 'n3', 'n3', 'n3']);
  await load.stop();
  expect(violations(await load.readBack())).toEqual([]);
});
