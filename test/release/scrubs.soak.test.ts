/** Scrubs of a partition that takes far longer than `scrub.timeoutMs`, during a rolling upgrade from bb443d0b. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { runInProcess } from '../cli/in-process.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease('bb443d0b');
const patience = { timeout: 60_000, interval: 300 };
const scrub = { everyMs: 4000, timeoutMs: 500, bytesPerSecondMax: 65_536, retryMs: 200, askEveryMs: 50 };

test('the overdue scrub of an older leader is reported, and ends under a newer one', { timeout: 400_000 }, async () => {
  const settings = { scrub, raft: { tickMs: 200 } };
  const { cluster, urls } = await startReleased(release, 1, { settings });
  const [older, upgraded, last] = cluster.nodes as [TestNode, TestNode, TestNode];
  const store = connect(urls, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  await Promise.all(Array.from({ length: 40 }, (_, key) => store.set(`key-${key}`, Buffer.alloc(4000))));
  const replace = replacer(cluster, () => Promise.resolve());
  const lead = ({ nodeId }: TestNode): Promise<unknown> =>
    runInProcess(['partition', 'transfer', '1', nodeId, '--server', older.url]);
  const overdue = async (): Promise<string | undefined> =>
    /^flotilla_scrubs_overdue (\d+)$/m.exec(await (await fetch(`${upgraded.url}/metrics`)).text())?.[1];
  const passes = (): string[] =>
    upgraded
      .stderr()
      .split('\n')
      .filter((line) => /"partition":1,.*"replicas":3.*check passed/.test(line));

  await replace(upgraded, workingTree);
  await lead(older);
  // Its attempts also keep the older nodes too busy for the metadata group.
  await expect.poll(overdue, patience).toMatch(/^[12]$/);
  const { stdout } = await runInProcess(['doctor', '--server', upgraded.url]);
  expect(stdout).toMatch(/WARN +scrubs +n2: .* has not been scrubbed/);

  await lead(upgraded);
  // Each write has also left an idempotency record, with its index entry.
  await expect.poll(passes, patience).toContainEqual(expect.stringContaining('"records":120,'));
  await expect.poll(overdue, patience).toBe('0');

  for (const node of [older, last]) await replace(node, workingTree);
  await lead(upgraded);
  // The last slice has only some of the records.
  await expect.poll(passes, patience).toContainEqual(expect.stringMatching(/"records":\d\d?,/));
  for (const node of cluster.nodes) expect(node.stderr()).not.toMatch(/consistency check failed|differs/);
});
