/**
 * Sends valid, invalid and hostile requests with unusual keys to a healthy three-node cluster. No response is a 5xx,
 * HTML or outside its schema, and reads return exactly the bytes that were written.
 *
 * `FUZZ_REQUESTS=20000` is the full run.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { seed } from '../../seed.ts';
import { everyRefusal } from './refused.ts';
import { askEach, fuzz } from './run.ts';

const requestsInBrief = 1500;
const requests = Number(process.env['FUZZ_REQUESTS'] ?? requestsInBrief);
/** Allows for a slow machine on which every request is a write. */
const timeoutMs = 300_000 + requests * 20;

let cluster: TestCluster;
let nodes: string[];
beforeAll(async () => {
  // An election would cause a legitimate 503.
  cluster = await startCluster({ partitions: 4 });
  nodes = cluster.nodes.map(({ url }) => url);
});
afterAll(() => cluster.close());

test(
  `${requests} requests of all kinds get responses that match their schemas, and the data is byte-exact (seed ${seed})`,
  { timeout: timeoutMs },
  async () => {
    const { statuses, redirects } = await fuzz({ nodes, requests, seed });
    const counts = [...statuses].toSorted(([one], [other]) => one - other);
    const total = counts.reduce((sum, [, count]) => sum + count, 0);
    const sound = counts.reduce((sum, [status, count]) => sum + (status < 300 ? count : 0), 0);
    const told = counts.map(([status, count]) => `${status}: ${count}`).join(', ');
    process.stdout.write(
      `fuzz, seed ${seed}: ${total} requests, ${sound} answered 2xx, ${redirects} redirects; ${told}\n`,
    );
    expect(total).toBeGreaterThanOrEqual(requests);
    expect(sound).toBeGreaterThanOrEqual(total / 2);
    expect(cluster.nodes.map(({ state }) => state)).toEqual(['running', 'running', 'running']);
  },
);

test('every node refuses each known bad request with its code', async () => {
  await expect(askEach(everyRefusal, nodes)).resolves.toBeUndefined();
});
