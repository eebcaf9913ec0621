/** The console's tests that share one real node without TLS or tokens. Each group starts with an empty store. */
import { afterAll, beforeAll, describe } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { browserMissing } from '../support/browser.ts';
import { ConsoleTab } from '../support/console-tab.ts';
import { editorCases } from './editor.ts';
import { keyCases } from './keys.ts';
import { libraryKeyCases } from './library-keys.ts';
import { longActionCases } from './long-actions.ts';
import { onlyChangesCases } from './only-changes.ts';
import { pathPrefixCases } from './path-prefix.ts';

describe.skipIf(browserMissing() !== undefined)('the console', () => {
  const tab = new ConsoleTab();
  let cluster: TestCluster;
  let store: Store;
  beforeAll(async () => {
    cluster = await startCluster({ nodes: 1, partitions: 4 });
    store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
  });
  afterAll(() => Promise.all([store.close(), cluster.close()]));

  describe.each([
    ['under a path prefix', pathPrefixCases],
    ['keys of collections and queues', libraryKeyCases],
    ['long actions', longActionCases],
    ['editor', editorCases],
    ['keys', keyCases],
    ['only what changed', onlyChangesCases],
  ] as const)('%s', (_, cases) => {
    beforeAll(async () => {
      for await (const { key } of store.scan('')) await store.delete(key);
    });
    cases(tab, () => ({ cluster, store }));
  });
});
