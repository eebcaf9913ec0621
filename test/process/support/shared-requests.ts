import type { TestCluster } from '../../../src/testing/cluster.ts';
import { parseExposition } from '../../server/metrics/exposition.ts';

/** The number of `POST /v1/batches` requests that the nodes have served since they started. All must be running. */
export async function sharedRequests(cluster: TestCluster): Promise<number> {
  const name = 'flotilla_http_request_duration_seconds';
  const pages = await Promise.all(cluster.nodes.map((node) => cluster.request('GET', '/metrics', { node })));
  return pages
    .flatMap((page) => parseExposition(page.text()).get(name)?.samples ?? [])
    .filter((sample) => sample.name === `${name}_count` && sample.labels['operation'] === 'batches')
    .reduce((sum, { value }) => sum + value, 0);
}
