/** The relay between zones delays clients and peers, including those that join, and can cut a zone off. */
import { expect, it } from 'vitest';
import { startInZones } from '../start-cluster.ts';

async function elapsedMs(work: () => Promise<{ status: number }>) {
  const start = performance.now();
  expect((await work()).status).toBeLessThan(300);
  return performance.now() - start;
}

it.for([false, true])('puts a network between zones (secure: %s)', { timeout: 180_000 }, async (secure) => {
  const { zones, cluster } = await startInZones({
    failover: true,
    zones: ['a', 'b', 'c', 'b'],
    nodes: 3,
    partitions: 1,
    roundTripMs: 100,
    secure,
  });
  const put = () => cluster.request('PUT', '/v1/kv/k', { body: 'v', redirectsMax: 3 });
  expect(await elapsedMs(put)).toBeGreaterThanOrEqual(100);
  const added = await cluster.addNode();
  expect(await elapsedMs(() => cluster.request('GET', '/livez', { node: added }))).toBeGreaterThanOrEqual(100);

  const members = async () => {
    const { nodes } = (await cluster.request('GET', '/v1/cluster')).json() as {
      nodes: { labels: { zone: string }; state: string }[];
    };
    return nodes.map(({ labels, state }) => `${labels.zone} ${state}`);
  };
  zones.cutOff('c');
  await expect.poll(members, { timeout: 60_000 }).toEqual(['a up', 'b up', 'c down', 'b up']);
  zones.reconnect('c');
  await expect.poll(members, { timeout: 60_000 }).toEqual(['a up', 'b up', 'c up', 'b up']);
});
