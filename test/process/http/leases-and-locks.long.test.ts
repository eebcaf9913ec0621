/** The lease and lock routes share a real cluster that requires tokens. */
import { afterAll, beforeAll, describe } from 'vitest';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { leaseRouteCases } from './lease-routes.ts';
import { lockRouteCases } from './lock-routes.ts';

let cluster: SecureTestCluster;
beforeAll(async () => {
  const environment = (nodeId: string) => ({ FLOTILLA_LIMITS_FAST_PATH: String(nodeId === 'n1') });
  cluster = await startCluster({ secure: true, partitions: 4, environment });
});
afterAll(() => cluster.close());

describe('leases', () => leaseRouteCases(() => cluster));
// Last, because they stop a node.
describe('locks', () => lockRouteCases(() => cluster));
