/** The whole HTTP contract against real nodes, through router, Raft and LevelDB. */
import { startCluster } from '../../start-cluster.ts';
import { conformanceSuite } from '../../conformance/suite.ts';
import { steadySettings } from '../support/steady-settings.ts';

conformanceSuite('three nodes', async () => {
  const cluster = await startCluster({ partitions: 3, settings: steadySettings });
  return { baseUrl: cluster.nodes[0]?.url ?? '', close: () => cluster.close() };
});
