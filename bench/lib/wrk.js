/** Load by `wrk`, or by `autocannon` where that is missing: one process for each server that is to get some, started together. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { makeDirectory, removeDirectory, spawnTied } from './processes.js';
import { requestsOf } from './wire.js';
import { measuredLatency } from './wrk-latency.js';

const [script, cannon] = ['load.lua', 'cannon.js'].map((name) => fileURLToPath(new URL(name, import.meta.url)));
/** Requests are handed over so many bytes at a time. */
const pieceBytes = 1 << 20;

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

/** `wanted` is what a flag says: wrk, autocannon, or `wrk if there`. */
export function chooseGenerator(wanted) {
  if (wanted === 'wrk if there') {
    if (spawnSync('wrk', ['-v']).error === undefined) return 'wrk';
    console.log('wrk is not on the PATH (Debian: apt-get install wrk): using autocannon, which needs more CPU time\n');
    return 'autocannon';
  }
  if (Object.hasOwn(generators, wanted)) return wanted;
  throw new Error(`--generator must be ${Object.keys(generators).join(' or ')}, not "${wanted}"`);
}

/**
 * Runs `operation` (as `requestsOf` knows them) for `seconds` with `connections` in all, split over `servers` ({ url, keys }) as evenly as
 * it goes; `onBegin` is called when they begin to load. Returns { requests, seconds, errors, histogram: [µs, count][] sorted }. Redirects count as answers here: the caller
 * checks that leaderships stood still.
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
  let said = '';
  child.stdout.on('data', (chunk) => (said += chunk));
  child.stderr.on('data', (chunk) => (said += chunk));
  child.stdin.on('error', () => undefined); // It ended early, and says why.
  const ended = once(child, 'close');
  // Through a pipe: files would still be written to the disk while it is measured.
  const handedOver = handOver(requests, child.stdin).catch((error) => {
    // What is wrong on this side is no word of the generator's, which would wait for more.
    if (child.stdin.errored === null) throw error;
    return ended;
  });
  await Promise.race([handedOver, ended]);
  begin();
  const [code] = await ended;
  try {
    return JSON.parse(readFileSync(output, 'utf8'));
  } catch {
    throw new Error(`${command} produced no result (exit ${code}): ${said}`);
  }
}

async function handOver(requests, stream) {
  let [piece, bytes] = [[], 0];
  const flush = async () => {
    const room = stream.write(Buffer.concat(piece));
    [piece, bytes] = [[], 0];
    if (!room) await once(stream, 'drain');
  };
  for (const request of requests) {
    piece.push(Buffer.from(`${request.length}\n`), request);
    bytes += request.length;
    if (bytes >= pieceBytes) await flush();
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

/** The value (µs) below or at which `share` (0 to 1) of all recorded ones lie. */
export function percentile(histogram, share) {
  const total = histogram.reduce((sum, [, count]) => sum + count, 0);
  let seen = 0;
  for (const [value, count] of histogram) {
    seen += count;
    if (seen >= total * share) return value;
  }
  return histogram.at(-1)?.[0] ?? 0;
}
