/** The working tree continues with what nodes have stored about their members (see `support/record-members.js`). */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { freePorts } from '../../src/testing/ports.ts';
import { launch, recordedFile, releasesFrom, workingTree } from './support/builds.js';
import { checkCursors, waitingChanges } from './support/record-members.js';
import type { Recording } from './support/recorded-cluster.ts';

type Config = Recording['configs'][number];

interface RecordedMembers {
  configs: [Config, Config, Config];
  single: Config;
  cursors: { overtaking: string; syncDue: string };
}

const urlOf = ({ http }: Config) => `http://127.0.0.1:${http.port}`;

describe.each(releasesFrom('7a82ec71'))('%s', (commit) => {
  let directory: string;
  let recorded: RecordedMembers;
  let launched: Awaited<ReturnType<typeof launch>>[];

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
    execFileSync('tar', ['-xzf', recordedFile(commit, 'members.tar.gz'), '-C', directory]);
    recorded = JSON.parse(readFileSync(join(directory, 'expected.json'), 'utf8')) as RecordedMembers;
    launched = [];
    return async () => {
      await Promise.all(launched.map(({ node }) => node.kill()));
      rmSync(directory, { recursive: true });
    };
  });

  async function start(config: object) {
    const started = await launch(workingTree, directory, config);
    launched.push(started);
    await started.ready;
  }

  test('a lost member is still lost, and the cursors of a watch of whole transactions resume', async () => {
    const [first, second] = recorded.configs;
    // With this wait, only the record can say that n3 is lost.
    const placement = { replaceDownAfterMs: 86_400_000 };
    await Promise.all([first, second].map((config) => start({ ...config, placement })));
    await expect.poll(() => waitingChanges(urlOf(first))).toMatchObject([{ type: 'repair', cause: 'node_down' }]);
    await using store = connect(urlOf(first), { timeoutMs: 60_000 });
    await checkCursors(store, recorded.cursors);
  });

  test('the member of a duplicate cluster does not serve', async () => {
    const marked = recorded.configs[2];
    start(marked).catch(() => undefined);
    await expect
      .poll(async () => (await fetch(`${urlOf(marked)}/readyz`)).text())
      .toContain('created a second cluster');
  });

  test('a store with an automatic factor gets three copies at its third node', async () => {
    const url = urlOf(recorded.single);
    await start(recorded.single);
    const store = connect(url, { timeoutMs: 60_000 });
    onTestFinished(() => store.close());
    const ports = await freePorts(4);
    for (const at of [0, 2]) {
      await start({ nodeId: `later${at}`, http: { port: ports[at] }, peer: { port: ports[at + 1] }, join: [url] });
    }
    const replication = async () => (await store.status()).replication;
    await expect.poll(replication, { timeout: 120_000 }).toEqual({ target: 3, achieved: 3, pending: 0 });
    expect((await store.get('key'))?.text()).toBe('value');
  });
});
