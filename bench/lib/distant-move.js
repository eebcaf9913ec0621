/** The `move` part of the `zones` benchmark. */
import { randomBytes } from 'node:crypto';
import { changeCluster } from './membership.js';
import { sleep } from './report.js';

const valueBytes = 4000;
const keysPerBatch = 100;
const writers = 8;
const pollMs = 100;
const timeoutMs = 600_000;
/** A snapshot of the metadata group is smaller. */
const dataBytesMin = 1e6;

/** Fills the only partition, which n1 leads, and moves its replica from n3 to a new node. Returns bytes and times. */
export async function moveReplica({ cluster, store }, megabytes) {
  await fill(store, Math.ceil((megabytes * 1e6) / valueBytes / keysPerBatch));
  const [transfer, votesAtMs] = await Promise.all([watchTransfer(cluster), replaceThirdNode(cluster, store)]);
  const { bytes, startedAtMs, endedAtMs } = transfer;
  return { bytes, transferSeconds: (endedAtMs - startedAtMs) / 1000, voteSeconds: (votesAtMs - startedAtMs) / 1000 };
}

async function fill(store, batches) {
  let next = 0;
  const write = async () => {
    while (next < batches) {
      const prefix = `moved/${next++}/`;
      const putAt = (_, at) => ({ op: 'put', key: prefix + at, value: randomBytes(valueBytes) });
      await store.batch(Array.from({ length: keysPerBatch }, putAt));
    }
  };
  await Promise.all(Array.from({ length: writers }, write));
}

/** The transfer lasts from the last poll before it to the first one after it. */
async function watchTransfer(cluster) {
  let startedAtMs = performance.now();
  return until('the snapshot is sent', async () => {
    const metrics = (await cluster.request('GET', '/metrics', { node: cluster.nodes[0] })).text();
    const read = (name) => Number(new RegExp(`^flotilla_${name}\\S* (\\S+)`, 'm').exec(metrics)?.[1]);
    if (read('snapshots_sending') > 0) return undefined;
    const bytes = read('snapshot_sent_bytes_total');
    if (bytes >= dataBytesMin) return { bytes, startedAtMs, endedAtMs: performance.now() };
    startedAtMs = performance.now();
    return undefined;
  });
}

async function replaceThirdNode(cluster, store) {
  const added = await cluster.addNode();
  await changeCluster(cluster, 'DELETE', '/v1/cluster/nodes/n3', { not: 'n3' });
  return until('the new replica votes', async () => {
    const [{ replicas }] = (await store.status()).partitions;
    const votes = replicas.some(({ nodeId, role }) => nodeId === added.nodeId && role !== 'learner');
    return votes ? performance.now() : undefined;
  });
}

async function until(what, poll) {
  for (const deadlineAtMs = performance.now() + timeoutMs; performance.now() < deadlineAtMs; await sleep(pollMs)) {
    const result = await poll();
    if (result !== undefined) return result;
  }
  throw new Error(`timed out before ${what}`);
}
