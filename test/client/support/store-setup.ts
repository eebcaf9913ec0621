/**
 * Gives a file of contract tests its store: a client of a cluster, or an embedded store. The client's files use a cluster,
 * and `embedded/contract.long.test.ts` loads them again to repeat them on an embedded store.
 */
import { afterAll, afterEach, beforeAll, beforeEach, describe, it } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { open } from '../../../src/embedded/open.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

/** Overrides the default of the files that are loaded afterwards. */
export const source: { name?: 'open' } = {};

/** For tests that need several nodes or clients. */
export const clusterOnly = {
  it: (name: string, run: () => Promise<void>) => source.name !== 'open' && it(name, run),
  describe: (name: string, define: () => void) => source.name !== 'open' && describe(name, define),
};

/** For tests of a library, in which replication plays no part. Their large commits are slow on a busy machine. */
export const libraryCluster = { nodes: 1, partitions: 4, client: { timeoutMs: 60_000 } } as const;

interface Options {
  /** Default 3. */
  readonly nodes?: number;
  readonly partitions: number;
  readonly client?: { readonly timeoutMs: number };
  /** Each test gets a new client, which knows only the first node. */
  readonly clientPerTest?: true;
}

interface Setup {
  /** Only in `clusterOnly` tests. */
  readonly cluster: TestCluster;
  /** The test may close it without affecting later ones. */
  storeToClose(): Store;
}

export function useStore(options: Options, assign: (store: Store) => void): Setup {
  return source.name === 'open' ? useEmbedded(options, assign) : useClient(options, assign);
}

/** For a library on top of the store's calls. An embedded store runs it with much less work than a cluster. */
export function useLibraryStore(assign: (store: Store) => void): Pick<Setup, 'storeToClose'> {
  return useEmbedded(libraryCluster, assign);
}

function useClient({ nodes = 3, partitions, client, clientPerTest }: Options, assign: (store: Store) => void): Setup {
  let cluster: TestCluster;
  let store: Store;
  beforeAll(async () => {
    cluster = await startCluster({ nodes, partitions });
  });
  afterAll(() => cluster.close());
  const [before, after] = clientPerTest ? [beforeEach, afterEach] : [beforeAll, afterAll];
  before(() => {
    const urls = cluster.nodes.map(({ url }) => url);
    store = connect(clientPerTest ? urls[0]! : urls, client);
    assign(store);
  });
  after(() => store.close());
  return {
    get cluster() {
      return cluster;
    },
    storeToClose: () => connect(cluster.nodes[0]!.url),
  };
}

/** The tests share a store until one of them closes it. */
function useEmbedded({ client }: Options, assign: (store: Store) => void): Setup {
  let store: Store | undefined;
  beforeEach(async () => {
    const isOpen = await store?.status().catch(() => undefined);
    if (isOpen === undefined) store = await open(undefined, { temporary: true, ...client });
    assign(store!);
  });
  afterAll(() => store?.close());
  return {
    get cluster(): never {
      throw new Error('this test needs a cluster: declare it with clusterOnly');
    },
    storeToClose: () => store!,
  };
}
