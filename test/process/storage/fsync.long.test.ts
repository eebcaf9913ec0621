/**
 * No write is acknowledged before two of three nodes have fsynced it. strace checks this for sequential writes on one
 * connection: at least two nodes start an fsync after the request and complete it before the response. The same check
 * must fail for nodes that do not fsync, and for nodes that respond without waiting for it.
 */
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { logStores } from '../../storage/directories.ts';
import { openConnection } from '../support/one-connection.ts';
import { answersBeforeFsync, programWith } from '../support/patched-program.ts';
import { straceMissing, unsyncedLogFiles, watchSyncs } from '../support/strace.ts';
import { answeredTooEarly } from '../support/sync-calls.ts';
import { wallClock } from '../support/wall-clock.ts';

const puts = 40;
const majority = 2;
const commonSettings = {
  // Applied state is flushed with the next write, so every observed fsync is one that a write waited for.
  storage: { stateFlushDelayMs: 10_000 },
  // A traced process is slow, which must not cause an election.
  raft: { electionTicksMin: 60, electionTicksMax: 120 },
};

beforeEach((context) => {
  const missing = straceMissing();
  if (missing !== undefined) context.skip(missing);
});

describe.each(logStores)('with the log in %s', (logStore) => {
  const settings = { ...commonSettings, storage: { ...commonSettings.storage, logStore } };

  test('at least two of three nodes have fsynced each write before it is acknowledged', async () => {
    const cluster = await startCluster({ partitions: 1, settings });
    try {
      expect(await putsAnsweredTooEarly(cluster)).toEqual([]);
      // Writes to the log files were counted as syncs, which requires O_DSYNC.
      expect(cluster.nodes.flatMap(({ pid }) => unsyncedLogFiles(pid ?? 0))).toEqual([]);
    } finally {
      await cluster.close();
    }
  });

  test('the check fails for nodes that do not fsync', async () => {
    const storage = { ...settings.storage, sync: false };
    const cluster = await startCluster({ partitions: 1, settings: { ...settings, storage } });
    try {
      expect(await putsAnsweredTooEarly(cluster)).toHaveLength(puts);
    } finally {
      await cluster.close();
    }
  });

  test('the check fails for nodes that respond without waiting for their fsync', async () => {
    const program = await programWith(answersBeforeFsync);
    const cluster = await program.startCluster({ partitions: 1, settings });
    try {
      expect((await putsAnsweredTooEarly(cluster)).length).toBeGreaterThan(puts / 2);
    } finally {
      await cluster.close();
      program.remove();
    }
  });
});

/** Sends sequential writes to the leader of the only partition, with strace on all three nodes. */
async function putsAnsweredTooEarly(cluster: TestCluster): Promise<string[]> {
  const leader = await cluster.leaderOf(1);
  if (leader === undefined) throw new Error('a cluster that is ready knows its leader');
  const watches = await Promise.all(
    cluster.nodes.map(({ pid, nodeId }) => watchSyncs(pid ?? 0, join(cluster.dataRoot, `${nodeId}.strace`))),
  );
  const connection = await openConnection(leader.url, wallClock());
  const answered = [];
  for (let index = 0; index < puts; index += 1) {
    const put = await connection.put(`/v1/kv/key-${index}`, 'value');
    expect(put.status).toBe(201);
    answered.push(put);
  }
  connection.close();
  return answeredTooEarly(answered, await Promise.all(watches.map((watch) => watch.stop())), majority);
}
