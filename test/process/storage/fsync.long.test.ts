/**
 * No write is acknowledged before two of three nodes have fsynced it. strace checks this for sequential writes on one
 * connection: at least two nodes start an fsync after the request and complete it before the response. The same check
 * must fail for nodes that do not fsync, and for nodes that respond without waiting for it.
 */
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { startCluster, type ClusterOptions, type ClusterSettings, type TestCluster } from '../../start-cluster.ts';
import { logStores } from '../../storage/directories.ts';
import { openConnection } from '../support/one-connection.ts';
import { answersBeforeFsync, programWith } from '../support/patched-program.ts';
import { straceMissing, unsyncedLogFiles, watchSyncs } from '../support/strace.ts';
import { answeredTooEarly } from '../support/sync-calls.ts';

const puts = 40;
const majority = 2;

const optionsWith = (storage: ClusterSettings['storage']): ClusterOptions => ({
  partitions: 1,
  settings: {
    // Applied state is flushed with the next write, so every observed fsync is one that a write waited for.
    storage: { stateFlushDelayMs: 10_000, ...storage },
    // A traced process is slow, which must not cause an election.
    raft: { electionTicksMin: 60, electionTicksMax: 120 },
  },
});

beforeEach((context) => {
  const missing = straceMissing();
  if (missing !== undefined) context.skip(missing);
});

test.each(logStores)(
  'two of three nodes fsync each write before it is acknowledged, with the log in %s',
  async (logStore) => {
    const cluster = await startCluster(optionsWith({ logStore }));
    try {
      expect(await putsAnsweredTooEarly(cluster)).toEqual([]);
      // Writes to the log files were counted as syncs, which requires O_DSYNC.
      expect(cluster.nodes.flatMap(({ pid }) => unsyncedLogFiles(pid ?? 0))).toEqual([]);
    } finally {
      await cluster.close();
    }
  },
);

// Each log store gets one of the two faults. `power-cut.long.test.ts` pairs them the other way round.
test('the check fails for nodes that do not fsync', async () => {
  const cluster = await startCluster(optionsWith({ logStore: 'wal', sync: false }));
  try {
    expect(await putsAnsweredTooEarly(cluster)).toHaveLength(puts);
  } finally {
    await cluster.close();
  }
});

test('the check fails for nodes that respond without waiting for their fsync', async () => {
  const program = await programWith(answersBeforeFsync);
  const cluster = await program.startCluster(optionsWith({ logStore: 'leveldb' }));
  try {
    expect((await putsAnsweredTooEarly(cluster)).length).toBeGreaterThan(puts / 2);
  } finally {
    await cluster.close();
    program.remove();
  }
});

/** Sends sequential writes to the leader of the only partition, with strace on all three nodes. */
async function putsAnsweredTooEarly(cluster: TestCluster): Promise<string[]> {
  const leader = await cluster.leaderOf(1);
  if (leader === undefined) throw new Error('a cluster that is ready knows its leader');
  const pids = cluster.nodes.map(({ pid }) => pid ?? 0);
  const watch = await watchSyncs(pids, join(cluster.dataRoot, 'strace'));
  const connection = await openConnection(leader.url, watch.position);
  const answered = [];
  for (let index = 0; index < puts; index += 1) {
    const put = await connection.put(`/v1/kv/key-${index}`, 'value');
    expect(put.status).toBe(201);
    answered.push(put);
  }
  connection.close();
  return answeredTooEarly(answered, await watch.stop(), majority);
}
