/** Generates load with `wrk`, or with `autocannon` if wrk is missing. Runs one process per server, concurrently. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { makeDirectory, removeDirectory, spawnTied } from './processes.js';
import { requestsOf } from './wire.js';
import { measuredLatency } from './wrk-latency.js';

const [script, cannon] = ['load.lua', 'cannon.js'].map((name) => fileURLToPath(new URL(name, import.meta.url)));
/** Requests are piped to the generator in chunks of this size. */
const chunkBytes = 1 << 20;

const generators = {
  wrk: ({ url, connections, seconds, rest }) => [
    'wrk',
    ['-t1', `-c${connections}`, `-d${seconds}s`, '--timeout', '10s', '-s', script, url, '--', ...rest],
  ],
  autocannon: ({ url, connections, seconds, rest }) => [
    process.execPath,
    [cannon, url, String(connections), String(seconds), ...rest],
  ],
};

export function wrkAvailable() {
  return spawnSync('wrk', ['-v']).error === undefined;
}

/** `wanted` is the value of `--generator`: wrk, autocannon, or the default `wrk if there`. */
export function chooseGenerator(wanted) {
  if (wanted === 'wrk if there') {
    if (wrkAvailable()) return 'wrk';
    console.log('wrk is not on the PATH (Debian: apt-get install wrk): using autocannon, which needs more CPU time\n');
    return 'autocannon';
  }
  if (Object.hasOwn(generators, wanted)) return wanted;
  throw new Error(`--generator must be ${Object.keys(generators).join(' or ')}, not "${wanted}"`);
}

/**
 * Runs `operation` (see `requestsOf`) for `seconds`, with `connections` split evenly over `servers` ({ url, keys }).
 * Calls `onBegin` when the load starts. Returns { requests, seconds, errors, histogram }, where the histogram is a
 * sorted [µs, count][]. Redirects count as successes, so the caller must check that no leader changed.
 */
export async function runWrk({ servers, connections, seconds, generator = 'wrk', onBegin, ...load }) {
  const directory = makeDirectory('flotilla-wrk-');
  try {
    const shares = splitEvenly(connections, servers.length);
    let preparing = 0;
    const begin = () => {
      preparing -= 1;
      if (preparing === 0) onBegin?.();
    };
    const runs = servers.map(async (server, i) => {
      if (shares[i] === 0 || server.keys.length === 0) return undefined;
      preparing += 1;
      const output = join(directory, `out-${i}.json`);
      const rest = [output, load.operation];
      const program = generators[generator]({ url: server.url, connections: shares[i], seconds, rest });
      const result = await runOne(program, { requests: requestsOf(load, server), output, begin });
      return generator === 'wrk' ? { ...result, latency: measuredLatency(result, shares[i]) } : result;
    });
    return merge((await Promise.all(runs)).filter((run) => run !== undefined));
  } finally {
    removeDirectory(directory);
  }
}

async function runOne([command, args], { requests, output, begin }) {
  const child = spawnTied(command, args, { stdio: ['pipe', 'pipe', 'pipe'] });
  let printed = '';
  child.stdout.on('data', (chunk) => (printed += chunk));
  child.stderr.on('data', (chunk) => (printed += chunk));
  child.stdin.on('error', () => undefined); // The generator exited early; its output says why.
  const ended = once(child, 'close');
  // Uses a pipe, because a file would still be flushed to disk during the measurement.
  const piped = pipeRequests(requests, child.stdin).catch((error) => {
    // An error on this side must be thrown, because the generator would keep waiting for input.
    if (child.stdin.errored === null) throw error;
    return ended;
  });
  await Promise.race([piped, ended]);
  begin();
  const [code] = await ended;
  try {
    return JSON.parse(readFileSync(output, 'utf8'));
  } catch {
    throw new Error(`${command} produced no result (exit ${code}): ${printed}`);
  }
}

async function pipeRequests(requests, stream) {
  let [batch, bytes] = [[], 0];
  const flush = async () => {
    const hasSpace = stream.write(Buffer.concat(batch));
    [batch, bytes] = [[], 0];
    if (!hasSpace) await once(stream, 'drain');
  };
  for (const request of requests) {
    batch.push(Buffer.from(`${request.length}\n`), request);
    bytes += request.length;
    if (bytes >= chunkBytes) await flush();
  }
  await flush();
  stream.end();
}

function splitEvenly(total, parts) {
  return Array.from({ length: parts }, (_, i) => Math.floor(total / parts) + (i < total % parts ? 1 : 0));
}

function merge(results) {
  const counts = new Map();
  const errors = { connect: 0, read: 0, write: 0, status: 0, timeout: 0 };
  for (const result of results) {
    for (const [value, count] of result.latency) counts.set(value, (counts.get(value) ?? 0) + count);
    for (const name of Object.keys(errors)) errors[name] += result.errors[name];
  }
  return {
    requests: results.reduce((sum, result) => sum + result.requests, 0),
    seconds: Math.max(...results.map((result) => result.durationUs)) / 1e6,
    errors,
    histogram: [...counts].sort(([a], [b]) => a - b),
  };
}

/** Returns the quantile `share` (0 to 1) of the histogram, in µs. */
export function percentile(histogram, share) {
  const total = histogram.reduce((sum, [, count]) => sum + count, 0);
  let seen = 0;
  for (const [value, count] of histogram) {
    seen += count;
    if (seen >= total * share) return value;
  }
  return histogram.at(-1)?.[0] ?? 0;
}
