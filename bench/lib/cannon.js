/**
 * Runs `autocannon` against one server, with the same input and output as `wrk` with load.lua. Arguments: URL,
 * connections, seconds, output file, and `batch` to check the responses for failed operations.
 */
import { writeFileSync } from 'node:fs';
import autocannon from 'autocannon';

const timeoutSeconds = 10;
const headEnd = '\r\n\r\n';

const [url, connections, seconds, output, batch] = process.argv.slice(2);
const requests = shuffled(await readRequests());
const [latency, errors] = [new Map(), { connect: 0, read: 0, write: 0, status: 0, timeout: 0 }];
let next = 0;

const run = autocannon({
  url,
  connections: Number(connections),
  duration: Number(seconds),
  timeout: timeoutSeconds,
  requests: [requests[0]],
  // Each connection gets its own requests. Otherwise all would write the same key at the same time.
  setupClient(client) {
    const own = requests.filter((_, i) => i % Number(connections) === next);
    next += 1;
    if (own.length > 0) client.setRequests(own);
  },
  ...(batch === 'batch' ? { verifyBody: (body) => !/"status":[45]/.test(body) } : {}),
});
run.on('response', (_client, _status, _bytes, ms) => {
  const us = Math.max(1, Math.round(ms * 1000));
  latency.set(us, (latency.get(us) ?? 0) + 1);
});
const result = await run;
errors.connect = result.errors - result.timeouts;
errors.timeout = result.timeouts;
errors.status = result['4xx'] + result['5xx'] + result.mismatches;
const count = [...latency.values()].reduce((sum, times) => sum + times, 0);
const report = { requests: count, durationUs: result.duration * 1e6, errors, latency: [...latency] };
writeFileSync(output, JSON.stringify(report));
process.exit(0);

/** Splits each request into its parts, because autocannon serializes requests itself. */
async function readRequests() {
  const chunks = [];
  for await (const chunk of process.stdin) chunks.push(chunk);
  const input = Buffer.concat(chunks);
  const all = [];
  for (let at = 0; at < input.length;) {
    const start = input.indexOf('\n', at) + 1;
    const end = start + Number(input.latin1Slice(at, start - 1));
    const bodyStart = input.indexOf(headEnd, start) + headEnd.length;
    const [first, ...lines] = input.latin1Slice(start, bodyStart - headEnd.length).split('\r\n');
    const [method, path] = first.split(' ');
    const headers = lines
      .map((line) => line.split(': '))
      .filter(([name]) => name !== 'Host' && name !== 'Content-Length');
    all.push({ method, path, headers: Object.fromEntries(headers), body: input.subarray(bodyStart, end) });
    at = end;
  }
  return all;
}

function shuffled(items) {
  for (let i = items.length - 1; i > 0; i -= 1) {
    const other = Math.floor(Math.random() * (i + 1));
    [items[i], items[other]] = [items[other], items[i]];
  }
  return items;
}
