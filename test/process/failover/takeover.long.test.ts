/** When a leader's process is killed, its peers notice at once instead of waiting for an election timeout. */
import { expect, test } from 'vitest';
import { startCluster } from '../../start-cluster.ts';

const partitions = 3;
/** The election timeout is at least five minutes, so it cannot expire during this test. */
const settings = { raft: { tickMs: 50, electionTicksMin: 6000, electionTicksMax: 12_000 } };
/** A takeover takes about 100 ms on an idle machine. */
const takeoverMsMax = 60_000;

test('another node leads long before an election timeout, and has every write', async () => {
  // With the leaders together, every partition needs a takeover.
  const cluster = await startCluster({ partitions, settings: { ...settings, placement: { leaders: 'together' } } });
  try {
    const keys = Array.from({ length: 12 }, (_, n) => `key-${n}`);
    for (const key of keys) {
      const written = await cluster.request('PUT', `/v1/kv/${key}`, { body: `value of ${key}`, redirectsMax: 2 });
      expect(written.status).toBe(201);
    }
    const victim = await cluster.mostLeading();
    await victim.kill('SIGKILL');
    // Reads through both survivors, of every partition.
    await cluster.waitReady(takeoverMsMax);
    for (const node of cluster.nodes.filter((other) => other !== victim)) {
      // First forwarded, and then redirected.
      for (const redirectsMax of [0, 2]) {
        const answers = keys.map((key) => cluster.request('GET', `/v1/kv/${key}`, { node, redirectsMax }));
        expect((await Promise.all(answers)).map((answer) => answer.text())).toEqual(
          keys.map((key) => `value of ${key}`),
        );
      }
    }
  } finally {
    await cluster.close();
  }
});
