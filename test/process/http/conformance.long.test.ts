/** The whole HTTP contract against real nodes, through router, Raft and LevelDB, with and without the fast path. */
import { startCluster } from '../../start-cluster.ts';
import { conformanceSuite } from '../../conformance/suite.ts';

for (const fastPath of [true, false]) {
  conformanceSuite(`three nodes, ${fastPath ? 'fast path' : 'Express'}`, async () => {
    const cluster = await startCluster({ settings: { limits: { fastPath } } });
    return { baseUrl: cluster.nodes[0]?.url ?? '', close: () => cluster.close() };
  });
}
