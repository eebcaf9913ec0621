/** The client sends its defaults with every backup and restore, so that a node with other defaults cannot apply those. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { all } from '../support/intercepted.ts';
import { backedUp, ok, refusal, startStub, type Script } from '../support/stub-node.ts';

async function start(script: Script) {
  const node = await startStub(script);
  const store = connect(node.url, { timeoutMs: 30_000 });
  onTestFinished(() => Promise.all([store.close(), node.close()]).then());
  return { node, store };
}

test('a backup asks for the roles and tokens', async () => {
  const { node, store } = await start(() => backedUp);
  await all(store.backup());
  expect(node.requests[0]?.url.search).toBe('?credentials=true');
});

test('a restore fails at a node that would revive expired keys', async () => {
  const invalid = refusal('invalid_request');
  const detail = 'Unknown query parameter "pause_ttls". Accepted: generation.';
  const unknown = { ...invalid, body: JSON.stringify({ ...(JSON.parse(String(invalid.body)) as object), detail }) };
  const { store } = await start(({ url }) => (url.searchParams.has('pause_ttls') ? unknown : ok({ createdAt: 0 })));
  await expect(store.restore(Buffer.from('file'))).rejects.toMatchObject({
    code: 'invalid_request',
    detail: expect.stringMatching(/"pause_ttls"\. The node is probably older.*Upgrade the nodes first\.$/) as unknown,
    outcome: 'not_applied',
  });
  await expect(store.restore(Buffer.from('file'), { credentialsOnly: true })).resolves.toBeDefined();
});
