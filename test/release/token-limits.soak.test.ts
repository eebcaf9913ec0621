/** The limit of a token, in a cluster with nodes of the last release that could not set one. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease('bb443d0b');

test('an older metadata leader cannot set a limit, but older nodes keep and enforce one', async () => {
  const { cluster, urls } = await startReleased(release, 1, { secure: true });
  await replacer(cluster, () => Promise.resolve())(cluster.nodes[2]!, workingTree);
  const store = connect(urls, { tls: { ca: cluster.ca! }, token: cluster.token!, timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  const leadFrom = (leader: string) => expect.poll(() => store.cluster.moveLeader(0, leader)).toMatchObject({ leader });
  const { id, token } = await store.auth.createToken({ name: 'app', roles: ['admin'] });
  // Leadership may move again by itself.
  const limitUnder = async (leader: string, rate: number) => {
    await leadFrom(leader);
    return store.auth.limitToken(id, rate).catch(String);
  };

  await expect.poll(() => limitUnder('n1', 2)).toMatch('older version that cannot limit a token');
  await expect.poll(() => limitUnder('n3', 1)).toMatchObject({ rate: 1, enforced: true });

  await leadFrom('n1');
  await store.auth.rotateToken(id);
  const read = () => cluster.request('GET', '/v1/kv/k?route=forward', { token, node: cluster.nodes[0]! });
  const burst = async () => (await Promise.all([read(), read()])).map((response) => response.text()).join();
  await expect.poll(burst).toContain(`limits token ${id} to 1 operations`);
}, 300_000);
