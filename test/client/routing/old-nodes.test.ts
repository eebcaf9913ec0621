/** Options that a node of version 0.1.0 refuses. The details are that node's. */
import { expect, it, onTestFinished } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { refusal, startStub } from '../support/stub-node.ts';

const put = { op: 'put', key: 'k', value: 'v', keepLease: true } as const;

it.each<[string, (store: Store) => Promise<unknown>]>([
  ['Unknown query parameter "mark".', (store) => store.transaction((tx) => tx.scan()[Symbol.asyncIterator]().next())],
  ['Scans support only consistency=linearizable.', (store) => store.page({ consistency: 'snapshot' })],
  ['Unknown field: ranges.', (store) => store.txn({ ranges: ['mark'] })],
  ['Unknown query parameter "keep_lease".', (store) => store.set('k', 'v', { keepLease: true })],
  ['Unknown field: ops[0].keepLease.', (store) => store.batch([put])],
  ['Unknown field: then[0].keepLease.', (store) => store.txn({ then: [put] })],
  ['Unknown field: then[0].keepLease.', (store) => store.increment('k', { keepLease: true })],
])('%s points to the upgrade', async (detail, call) => {
  const refused = refusal('invalid_request');
  const body = JSON.stringify({ ...(JSON.parse(refused.body!) as object), detail });
  const node = await startStub(() => ({ ...refused, body }));
  const store = connect(node.url);
  onTestFinished(async () => {
    await store.close();
    await node.close();
  });
  await expect(call(store)).rejects.toMatchObject({
    code: 'feature_not_enabled',
    outcome: 'not_applied',
    detail: expect.stringContaining('flotilla upgrade') as string,
  });
});
