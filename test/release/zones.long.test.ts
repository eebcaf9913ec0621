/** The working tree opens a cluster that a release has placed in zones and teams (see `support/record-zones.js`). */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { all } from '../client/support/intercepted.ts';
import { isFirstOrNewest, launch, recordedFile, releasesFrom, workingTree } from './support/builds.js';
import { describeItem } from './support/record-level-3.js';
import { leadingZones, placementOf } from './support/record-zones.js';
import { corruption, type Recording } from './support/recorded-cluster.ts';

type Labels = Record<string, string>;

interface RecordedZones extends Pick<Recording, 'configs'> {
  entries: object[];
  /** Without the edit of n6 that was still waiting. */
  labels: Labels[];
  placement: string[][];
}

const patience = { timeout: 200_000, interval: 500 };

describe.each(releasesFrom('bb443d0b'))('%s', (commit) => {
  let directory: string;
  let recorded: RecordedZones;
  let launched: Awaited<ReturnType<typeof launch>>[] = [];
  let store: Store;
  const entries = async () => (await all(store.scan({ metadata: true }))).map(describeItem);
  const labels = async () => (await store.status()).nodes.map((node) => node.labels);
  const leaderZones = async () => leadingZones(await store.status());
  const killAll = () => Promise.all(launched.map(({ node }) => node.kill()));

  /** Gives each node the `labels` setting at its index, or none. */
  async function restartWith(settings: readonly Labels[]) {
    await killAll();
    launched = await Promise.all(
      recorded.configs.map((config, at) => launch(workingTree, directory, { ...config, labels: settings[at] })),
    );
    await Promise.all(launched.map(({ ready }) => ready));
  }

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
    execFileSync('tar', ['-xzf', recordedFile(commit, 'zones.tar.gz'), '-C', directory]);
    recorded = JSON.parse(readFileSync(join(directory, 'expected.json'), 'utf8')) as RecordedZones;
    const urls = recorded.configs.map(({ http }) => `http://127.0.0.1:${http.port}`);
    store = connect(urls, { timeoutMs: 60_000 });
    // Without the setting, labels can come only from the recorded data.
    await restartWith([]);
  });

  afterAll(async () => {
    await store.close();
    await killAll();
    rmSync(directory, { recursive: true });
  });

  test('the nodes keep their labels, and n6 announces the edit that was waiting', async () => {
    const edited = { ...recorded.labels[5], rack: 'second' };
    expect(await labels()).toBeOneOf([recorded.labels, recorded.labels.with(5, edited)]);
    const announcement = /"rack":"second".*the labels of this node have changed/;
    await expect.poll(() => launched[5]!.node.stderr()).toMatch(announcement);
  });

  test('the teams keep their replicas and every key, and a rebalance would move nothing', async () => {
    expect(await entries()).toEqual(recorded.entries);
    await expect.poll(() => store.cluster.rebalance({ dryRun: true })).toMatchObject({ moves: [] });
    expect(placementOf(await store.status())).toEqual(recorded.placement);
  });

  if (isFirstOrNewest(commit, 'bb443d0b')) {
    test('leaders return to the leader zone', async () => {
      const { id, replicas } = (await store.status()).partitions[0]!;
      const { nodeId } = replicas.find((replica) => !['n2', 'n5'].includes(replica.nodeId))!;
      await expect.poll(() => store.cluster.moveLeader(id, nodeId)).toMatchObject({ leader: nodeId });
      await expect.poll(leaderZones, patience).toEqual(['b']);
    });

    // A cluster that had lost the decision for teams would only repair its zones, and a node that had lost its last
    // `labels` setting would not see a change.
    test('new zones that cut across the teams apply, and new teams form without a rebalance', async () => {
      // With three equal zones, the repair alone would happen to form teams.
      const zones = ['a', 'a', 'b', 'c', 'd', 'e'];
      await restartWith(zones.map((zone) => ({ zone })));
      await expect.poll(labels).toEqual(zones.map((zone, at) => ({ host: `host-${at + 1}`, zone })));
      const zoneOf = (nodeId: string) => zones[recorded.configs.findIndex((config) => config.nodeId === nodeId)];
      const zonesPerTeam = async () => {
        const teams = new Set(placementOf(await store.status()).map(String));
        return [...teams].map((team) => new Set(team.split(',').map(zoneOf)).size);
      };
      await expect.poll(zonesPerTeam, patience).toEqual([3, 3]);
      expect(await entries()).toEqual(recorded.entries);
    });
  }

  test('no node reported corruption or was rebuilt from its peers', () => {
    for (const { node } of launched) expect(node.stderr()).not.toMatch(corruption);
  });
});
