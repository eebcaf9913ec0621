/** The whole HTTP contract against real nodes, through router, Raft and LevelDB, with and without the fast path. */
import { startCluster } from '../../start-cluster.ts';
import { conformanceSuite } from '../../conformance/suite.ts';

for (const fastPath of [true, false]) {
  conformanceSuite(`three nodes, ${fastPath ? 'fast path' : 'Express'}`, async () => {
    const settings = { limits: { fastPath } };
    const cluster = await startCluster({ partitions: 3, settings });
    return { baseUrl: cluster.nodes[0]?.url ?? '', close: () => cluster.close() };
  });
}
