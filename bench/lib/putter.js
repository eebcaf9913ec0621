/** The subprocess of put-load.js, which documents its jobs. Puts random keys directly to their leaders. */
import { setImmediate } from 'node:timers';
import { build, encodeIntoCompressedBase64 } from 'hdr-histogram-js';
import { keyHash } from '../../dist/core/kv/key-hash.js';
import { closedLoop } from './closed-loop.js';
import { ConnectionPool, isSuccess } from './connection-pool.js';
import { FixedRate, recordLatency } from './fixed-rate.js';
import { sleep } from './report.js';
import { numberedKey, numberedKeyEncoder, writeKeyNumber } from './wire.js';

/** How long after the end of an open loop a put without a response counts as unanswered. */
const lastResponsesMs = 10_000;
/** A closed loop pauses after a rejected put, because an immediate retry would be rejected as well. */
const rejectedPauseMs = 20;
/**
 * An open loop blocks for this long between its turns, because waking up for each response costs more than handling
 * it. Latencies are thus overstated by up to this much.
 */
const turnMs = 1;
const sleeper = new Int32Array(new SharedArrayBuffer(4));

const pools = new Map();
/** The partition of each key number, and the pool of each partition's leader. */
let [partitions, leaders] = [];
let options;

const jobs = { prepare, closedLoop: runClosedLoop, openLoop: runOpenLoop };
process.on('message', ({ job, ...rest }) => void jobs[job](rest));
process.on('disconnect', () => process.exit());

/** `ranges` has the { from, url } of each partition, in hash order. `connections` is per server. */
async function prepare({ ranges, ...rest }) {
  options = rest;
  const key = Buffer.from(numberedKey(options.prefix, 0));
  partitions = new Uint16Array(options.keys);
  for (let number = 0; number < options.keys; number += 1) {
    writeKeyNumber(key, key.length, number);
    const hash = keyHash(key);
    partitions[number] = ranges.findLastIndex(({ from }) => from <= hash);
  }
  leaders = ranges.map(({ url }) => poolAt(url));
  await Promise.all(leaders.map((pool) => pool.ready()));
  process.send({});
}

function poolAt(url) {
  if (!pools.has(url)) {
    const { prefix, valueBytes, connections } = options;
    const createEncoder = () => numberedKeyEncoder({ url, method: 'PUT', prefix, valueBytes });
    pools.set(url, new ConnectionPool({ url, connections, createEncoder }));
  }
  return pools.get(url);
}

/** Follows redirects, and remembers the new leader. */
function put(onResponse, number = Math.floor(Math.random() * options.keys)) {
  leaders[partitions[number]].send(number, (status, location) => {
    if (location === undefined) return onResponse(status);
    leaders[partitions[number]] = poolAt(new URL(location).origin);
    put(onResponse, number);
  });
}

async function runClosedLoop({ seconds }) {
  const failed = {};
  const call = () =>
    new Promise((resolve) => {
      put((status) => {
        if (isSuccess(status)) return resolve(true);
        failed[status] = (failed[status] ?? 0) + 1;
        resolve(sleep(rejectedPauseMs).then(() => false));
      });
    });
  const run = await closedLoop({ callers: options.connections * pools.size, seconds, call });
  process.send({ puts: run.succeeded, failed, seconds: run.seconds, cpuMicros: run.cpuMicros });
}

/** Reports each slice of time, in order, once all puts that were scheduled in it have a response. */
async function runOpenLoop({ rate, slices: sliceCount, sliceSeconds }) {
  const perSlice = Math.round(rate * sliceSeconds);
  const slices = Array.from({ length: sliceCount }, () => ({
    histogram: build(),
    failed: {},
    unanswered: perSlice,
    pauseMsMax: 0,
    lateMsMax: 0,
  }));
  let [reported, succeededAt, cpuBefore] = [0, performance.now(), process.cpuUsage()];
  const reportNext = () => {
    const { histogram, ...rest } = slices[reported++];
    const { user, system } = process.cpuUsage(cpuBefore);
    process.send({ ...rest, histogram: encodeIntoCompressedBase64(histogram), cpuMicros: user + system });
    cpuBefore = process.cpuUsage();
  };
  const send = (number, dueAt) => {
    const slice = slices[Math.floor(number / perSlice)];
    slice.lateMsMax = Math.max(slice.lateMsMax, performance.now() - dueAt);
    put((status) => {
      const now = performance.now();
      slice.unanswered -= 1;
      if (isSuccess(status)) {
        recordLatency(slice.histogram, dueAt, now);
        slice.pauseMsMax = Math.max(slice.pauseMsMax, now - succeededAt);
        succeededAt = now;
      } else slice.failed[status] = (slice.failed[status] ?? 0) + 1;
      while (reported < sliceCount && slices[reported].unanswered === 0) reportNext();
    });
  };
  await new FixedRate({ rate: perSlice / sliceSeconds, count: sliceCount * perSlice, send, wait: blockForTurn }).done;
  const givesUpAt = performance.now() + lastResponsesMs;
  while (reported < sliceCount && performance.now() < givesUpAt) await blockForTurn();
  while (reported < sliceCount) reportNext();
}

function blockForTurn() {
  Atomics.wait(sleeper, 0, 0, turnMs);
  return new Promise((resolve) => setImmediate(resolve));
}
