/** The working tree opens a cluster in which a release has abandoned two splits (see `support/record-abandoned.js`). */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { all } from '../client/support/intercepted.ts';
import { launch, recordedFile, releasesFrom, workingTree } from './support/builds.js';
import { describeItem } from './support/record-level-3.js';
import { bytes, corruption, type Recording } from './support/recorded-cluster.ts';

interface RecordedAbandonment extends Pick<Recording, 'configs'> {
  entries: { key: string }[];
  lease: { id: string; keys: string[] };
  /** From the second copy. `changes` are the events since then. */
  cursor: string;
  changes: string[];
}

describe.each(releasesFrom('2c9f3268'))('%s', (commit) => {
  let directory: string;
  let recorded: RecordedAbandonment;
  let launched: Awaited<ReturnType<typeof launch>>[] = [];
  let urls: string[];
  let store: Store;
  const entries = async () => (await all(store.scan({ metadata: true }))).map(describeItem);

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
    execFileSync('tar', ['-xzf', recordedFile(commit, 'abandoned.tar.gz'), '-C', directory]);
    recorded = JSON.parse(readFileSync(join(directory, 'expected.json'), 'utf8')) as RecordedAbandonment;
    urls = recorded.configs.map(({ http }) => `http://127.0.0.1:${http.port}`);
    store = connect(urls, { timeoutMs: 60_000 });
    launched = await Promise.all(recorded.configs.map((config) => launch(workingTree, directory, config)));
    await Promise.all(launched.map(({ ready }) => ready));
  });

  afterAll(async () => {
    await store.close();
    await Promise.all(launched.map(({ node }) => node.kill()));
    rmSync(directory, { recursive: true });
  });

  test('both splits stay abandoned, and the node that was down deletes its replica of the child', async () => {
    expect(await store.cluster.partitioning()).toMatchObject({ auto: true, count: 2, splits: [] });
    for (const url of urls) {
      const metrics = async () => (await fetch(`${url}/metrics`)).text();
      await expect.poll(metrics).toContain('\nflotilla_splits_abandoned_total{cause="cancelled"} 2\n');
      await expect.poll(metrics).not.toMatch(/partition="[24]"/);
    }
    await expect.poll(() => launched[2]!.node.stderr()).toMatch(/"partition":4,.*this replica was removed/);
  });

  test.each(['n1', 'n2', 'n3'])('as the leader, %s serves every key', async (nodeId) => {
    for (const partition of [1, 3]) {
      await expect.poll(() => store.cluster.moveLeader(partition, nodeId)).toMatchObject({ leader: nodeId });
    }
    expect(await entries()).toEqual(recorded.entries);
  });

  test('a watch cursor from an abandoned copy gets every event once', async () => {
    const events = [];
    for await (const { type, keyText } of store.watch({ prefix: 'key/', from: recorded.cursor })) {
      if (events.push(`${type} ${keyText}`) === recorded.changes.length) break;
    }
    expect(events.toSorted()).toEqual(recorded.changes.toSorted());
  });

  test('the next split takes a new id, and the lease then takes exactly its keys with it', async () => {
    // A split is refused while n3 still counts as down.
    await expect.poll(() => store.cluster.splitPartition(3)).toMatchObject({ splits: [{ child: 5 }] });
    await expect.poll(() => store.cluster.partitioning()).toMatchObject({ count: 3, splits: [] });
    expect(await entries()).toEqual(recorded.entries);
    await store.leases.revoke(recorded.lease.id);
    expect(await entries()).toEqual(
      recorded.entries.filter(({ key }) => !recorded.lease.keys.includes(String(bytes(key)))),
    );
  });

  test('no node reported corruption or was rebuilt from its peers', () => {
    for (const { node } of launched) expect(node.stderr()).not.toMatch(corruption);
  });
});
