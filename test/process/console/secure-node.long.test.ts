/** The console's tests that share one real node with TLS and tokens. No test allows a 403. */
import { afterAll, beforeAll, beforeEach, describe } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { browserMissing } from '../support/browser.ts';
import { ConsoleTab } from '../support/console-tab.ts';
import { accessCases } from './access.ts';
import { diagnosisCases } from './diagnosis.ts';
import { exactInputCases } from './exact-input.ts';
import { queueCases } from './queues.ts';
import { sessionCases } from './session.ts';

describe.skipIf(browserMissing() !== undefined)('the console', () => {
  const tab = new ConsoleTab();
  let cluster: SecureTestCluster;
  let store: Store;
  beforeAll(async () => {
    cluster = await startCluster({ secure: true, nodes: 1, partitions: 4 });
    store = connect(cluster.nodes[0]!.url, { token: cluster.token, tls: { ca: cluster.ca }, timeoutMs: 30_000 });
  });
  afterAll(() => Promise.all([store.close(), cluster.close()]));
  beforeEach(() => tab.allowFailedRequests('401'));

  const shared = () => ({ cluster, store });
  describe('access', () => accessCases(tab, shared));
  describe('session', () => sessionCases(tab, shared));
  describe('exact input', () => exactInputCases(tab, shared));
  describe('queues and records', () => queueCases(tab, shared));
  describe('diagnosis', () => diagnosisCases(tab, shared));
});
