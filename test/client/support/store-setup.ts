/**
 * Gives a file of contract tests its store: a client of three nodes, or an embedded store. Each file has a default, and
 * `embedded/contract.long.test.ts` and `client/libraries.long.test.ts` load files to repeat them on the other kind.
 */
import { afterAll, afterEach, beforeAll, beforeEach, describe, it } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { open } from '../../../src/embedded/open.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

/** Overrides the default of the files that are loaded afterwards. */
export const source: { name?: 'connect' | 'open' } = {};

/** For tests that need several nodes or clients. */
export const clusterOnly = {
  it: (name: string, run: () => Promise<void>) => source.name !== 'open' && it(name, run),
  describe: (name: string, define: () => void) => source.name !== 'open' && describe(name, define),
};

interface Options {
  readonly partitions: number;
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
  return source.name === 'open' ? useEmbedded(assign) : useClient(options, assign);
}

/** For a library on top of the store's calls. An embedded store runs it with much less work than three nodes. */
export function useLibraryStore(options: Options, assign: (store: Store) => void): Pick<Setup, 'storeToClose'> {
  return source.name === 'connect' ? useClient(options, assign) : useEmbedded(assign);
}

function useClient({ partitions, clientPerTest }: Options, assign: (store: Store) => void): Setup {
  let cluster: TestCluster;
  let store: Store;
  beforeAll(async () => {
    cluster = await startCluster({ nodes: 3, partitions });
  });
  afterAll(() => cluster.close());
  const [before, after] = clientPerTest ? [beforeEach, afterEach] : [beforeAll, afterAll];
  before(() => {
    const urls = cluster.nodes.map(({ url }) => url);
    store = connect(clientPerTest ? urls[0]! : urls);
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
function useEmbedded(assign: (store: Store) => void): Setup {
  let store: Store | undefined;
  beforeEach(async () => {
    const isOpen = await store?.status().catch(() => undefined);
    if (isOpen === undefined) store = await open();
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
