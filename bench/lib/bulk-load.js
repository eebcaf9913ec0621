/** The bulk loader: stores many keys with random values, using little CPU time. */
import http from 'node:http';
import { clearInterval } from 'node:timers';
import { closedLoop } from './closed-loop.js';
import { ConnectionPool, isSuccess } from './connection-pool.js';
import { attempt } from './requests.js';
import { noiseBytes, noiseText } from './wire.js';

const batchKeysMax = 250;
const batchBytesMax = 1 << 18;
const stallMsMax = 60_000;

/**
 * Stores `keyOf(i)` for each i from `first` up to but excluding `count`. `leaders` is a `LeaderMap`. Sends batches (see
 * `batches` for the options), or with `singlePuts` one request and thus one log entry per key (see `puts`).
 *
 * A failed request is retried after refreshing the leaders. Resolves to { seconds, again }, where `again` is the number
 * of retries. Rejects if no request succeeds for a minute.
 */
export async function bulkLoad({ singlePuts = false, first = 0, count, keyOf, ...options }) {
  let next = first;
  const nextKey = () => (next < count ? keyOf(next++) : undefined);
  const { callers, take, send, close } = (singlePuts ? puts : batches)(nextKey, options);
  let [isDone, again, stored, lastFailure, watchdog] = [false, 0, 0, 'no response', undefined];
  const call = async (caller) => {
    const work = take();
    if (work === undefined) return void (isDone = true);
    for (let failure; watchdog !== undefined && (failure = await send(work, caller)) !== undefined;) {
      lastFailure = failure;
      again += 1;
      await options.leaders.refresh();
    }
    stored += 1;
  };
  const stalled = new Promise((_, reject) => {
    let storedBefore = 0;
    watchdog = setInterval(() => {
      if (stored === storedBefore) reject(new Error(`loading stalled for ${stallMsMax} ms: ${lastFailure}`));
      storedBefore = stored;
    }, stallMsMax);
  });
  try {
    const { seconds } = await Promise.race([closedLoop({ callers, call, isDone: () => isDone }), stalled]);
    return { seconds, again };
  } finally {
    clearInterval(watchdog);
    [isDone, watchdog] = [true, undefined];
    close();
  }
}

/** Pipelines puts to each key's leader, over `connections` per node with `depth` in flight on each. */
function puts(nextKey, { leaders, valueBytes, connections = 32, depth = 32 }) {
  const pools = new Map();
  const poolAt = (url) => {
    if (!pools.has(url)) {
      const rest = ` HTTP/1.1\r\nHost: ${new URL(url).host}\r\nFlotilla-Route: redirect\r\nContent-Length: ${valueBytes}\r\n\r\n`;
      const createEncoder = () => (key) => [`PUT /v1/kv/${key}${rest}`, noiseBytes(valueBytes)];
      pools.set(url, new ConnectionPool({ url, connections, depth, createEncoder }));
    }
    return pools.get(url);
  };
  return {
    callers: connections * depth * leaders.nodeCount,
    take: nextKey,
    async send(key) {
      const status = await poolAt(leaders.urlOf(key)).request(key);
      return isSuccess(status) ? undefined : `status ${status}`;
    },
    close: () => pools.forEach((pool) => pool.close()),
  };
}

/**
 * Sends batches of `batchSize` over `connections` in total. A batch holds keys of one partition and goes to its leader,
 * so it becomes one log entry. With `urls`, it holds consecutive keys instead, and the connections are spread over
 * those nodes. `fieldsOf()` returns fields to set in every put of a batch.
 */
function batches(nextKey, { leaders, valueBytes, batchSize, connections = 12, urls, fieldsOf }) {
  const agent = new http.Agent({ keepAlive: true });
  const size = batchSize ?? Math.max(1, Math.min(batchKeysMax, Math.floor(batchBytesMax / valueBytes)));
  const pending = new Map();
  return {
    callers: connections,
    /** Returns full batches first, then the remainder of each partition. */
    take() {
      for (let key = nextKey(); key !== undefined; key = nextKey()) {
        const partition = urls === undefined ? leaders.partitionOf(key) : undefined;
        if (!pending.has(partition)) pending.set(partition, []);
        const keys = pending.get(partition);
        if (keys.push(key) === size) return { partition, keys: keys.splice(0) };
      }
      const [partition, keys] = [...pending].find(([, left]) => left.length > 0) ?? [];
      return keys === undefined ? undefined : { partition, keys: keys.splice(0) };
    },
    async send({ partition, keys }, caller) {
      const url = urls?.[caller % urls.length] ?? leaders.urlOfPartition(partition);
      const fields = fieldsOf?.();
      const ops = keys.map((key) => ({ op: 'put', key, value: noiseText(valueBytes), ...fields }));
      const request = { body: JSON.stringify({ ops }), headers: { 'Content-Type': 'application/json' } };
      const { status, body, error } = await attempt(agent, 'POST', `${url}/v1/batch`, request);
      // A batch gets status 200 even if some of its operations fail.
      return status === 200 && !/"status":[45]/.test(body) ? undefined : (body ?? error.message);
    },
    close: () => agent.destroy(),
  };
}
