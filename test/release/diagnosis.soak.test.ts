/** `top`, `du` and `changes` in a cluster with nodes of the last release that lacked them. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease('bb443d0b');

test('sizes are exact under an older leader, and the other reports say what they lack', async () => {
  const { cluster, urls } = await startReleased(release, 1);
  await replacer(cluster, () => Promise.resolve())(cluster.nodes[2]!, workingTree);
  const store = connect(urls, { timeoutMs: 10_000 });
  onTestFinished(() => store.close());
  await store.set('a/1', 'value');
  // Leadership may move again by itself.
  const under = <Report>(leader: string, read: () => Promise<Report>) =>
    expect.poll(() => store.cluster.moveLeader(1, leader).then(read));
  const changes = () => store.cluster.changes({ key: 'a/1', timeoutMs: 10_000 });

  await under('n1', () => store.cluster.sizes()).toMatchObject({ entries: [{ prefix: 'a/', keys: 1, bytes: 8 }] });
  await under('n1', () => store.cluster.top()).toMatchObject({ missing: ['n1', 'n2'] });
  await under('n1', changes).toMatchObject({ changes: [], horizons: [{ reason: 'unavailable' }] });
  await under('n3', changes).toMatchObject({ changes: [{ value: 'value' }], horizons: [] });
}, 300_000);
