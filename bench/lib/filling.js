/** A great many keys in little processor time: in batches, each of one partition's keys, as those come to one entry of its log. */
import http from 'node:http';
import { sleep } from './report.js';
import { attempt } from './requests.js';

const batchKeysMax = 250;
const batchBytesMax = 1 << 18;
const lanes = 12;
const pauseMs = 100;
/** A batch that was refused for so long is given up, and the filling with it. */
const giveUpMs = 60_000;
/** Text that needs no escapes in JSON, and that no compression makes shorter than its six bits a letter. */
const noise = Buffer.from(Array.from({ length: 3 << 18 }, () => Math.random() * 256)).toString('base64url');

/**
 * Stores `keyOf(i)` for each i from `first` to below `count`, with `valueBytes` of noise, up to as much as the noise has. What is refused is sent again, its whole
 * batch. Resolves to the seconds that it took.
 */
export async function fillKeys({ leaders, first = 0, count, keyOf, valueBytes }) {
  const startedAt = performance.now();
  const agent = new http.Agent({ keepAlive: true });
  const size = Math.max(1, Math.min(batchKeysMax, Math.floor(batchBytesMax / valueBytes)));
  const gathered = new Map();
  let next = first;
  /** The next whole batch; behind the last key, what is left for each partition; then undefined. */
  const takeBatch = () => {
    while (next < count) {
      const key = keyOf(next++);
      const partition = leaders.partitionOf(key);
      const keys = gathered.get(partition) ?? [];
      gathered.set(partition, keys);
      if (keys.push(key) === size) return { partition, keys: keys.splice(0) };
    }
    const [partition, keys] = [...gathered].find(([, left]) => left.length > 0) ?? [];
    return keys === undefined ? undefined : { partition, keys: keys.splice(0) };
  };
  const lane = async () => {
    for (let batch = takeBatch(); batch !== undefined; batch = takeBatch()) {
      await store(agent, { url: leaders.urlOfPartition(batch.partition), keys: batch.keys, valueBytes });
    }
  };
  try {
    await Promise.all(Array.from({ length: lanes }, lane));
  } finally {
    agent.destroy();
  }
  return (performance.now() - startedAt) / 1000;
}

async function store(agent, { url, keys, valueBytes }) {
  const value = () => {
    const from = Math.floor(Math.random() * (noise.length - valueBytes));
    return noise.slice(from, from + valueBytes);
  };
  const body = JSON.stringify({ ops: keys.map((key) => ({ op: 'put', key, value: value() })) });
  const headers = { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) };
  const until = performance.now() + giveUpMs;
  for (;;) {
    const answer = await attempt(agent, 'POST', `${url}/v1/batch`, { body, headers });
    // A batch is answered with 200 whatever became of its operations.
    if (answer.status === 200 && !/"status":[45]/.test(answer.body)) return;
    if (performance.now() > until) throw new Error(`failed to load keys: ${answer.body ?? answer.error.message}`);
    await sleep(pauseMs);
  }
}
