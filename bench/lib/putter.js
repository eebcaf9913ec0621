/**
 * A process of its own that puts to each key's leader, in as little processor time as it can, as it shares the processor with the nodes. It is told
 * by messages what to do: `prepare`, `closedLoop`, `openLoop` are what put-load.js sends.
 */
import { setImmediate } from 'node:timers';
import { build, encodeIntoCompressedBase64 } from 'hdr-histogram-js';
import { keyHash } from '../../dist/base/key-hash.js';
import { digits, PutConnection, writeNumber } from './put-connection.js';
import { Queue } from './queue.js';

/** After the last put was due: what is not answered by then counts as not answered. */
const lastAnswersMs = 10_000;
/** In a closed loop, before the next put: a refusal costs little, and others would be as soon refused. */
const refusedPauseMs = 20;
/**
 * An open loop sleeps between its turns, all of it: to be woken by each answer costs more than the answer. So an answer is noticed up to so much too
 * late.
 */
const turnMs = 1;
const sleeper = new Int32Array(new SharedArrayBuffer(4));

const servers = [];
/** The partition of each key, by its number; the server that leads each partition. */
let [partitions, leaders] = [];
let options;
/** What is under way: told of each answer. */
let load;

const orders = { prepare, closedLoop, openLoop };
process.on('message', ({ order, ...rest }) => orders[order](rest));
process.on('disconnect', () => process.exit());

/** `ranges`: { from, url } of each partition, in order. `connections` are for each server. */
function prepare({ ranges, ...rest }) {
  options = rest;
  const key = Buffer.from(options.prefix + '0'.repeat(digits));
  partitions = new Uint16Array(options.keys);
  for (let number = 0; number < options.keys; number += 1) {
    writeNumber(key, key.length, number);
    const hash = keyHash(key);
    partitions[number] = ranges.findLastIndex(({ from }) => from <= hash);
  }
  leaders = ranges.map(({ url }) => serverAt(url));
  const look = () => {
    if (servers.every(({ free }) => free.length === options.connections)) process.send({});
    else setTimeout(look, 10);
  };
  look();
}

function serverAt(url) {
  const known = servers.find((server) => server.url === url);
  if (known !== undefined) return known;
  const server = { url, free: [], waiting: new Queue() };
  servers.push(server);
  const { prefix, valueBytes } = options;
  const lost = (connection) => server.free.splice(server.free.indexOf(connection), 1);
  for (let i = 0; i < options.connections; i += 1) {
    new PutConnection({ server, prefix, valueBytes, free: release, lost, answered });
  }
  return server;
}

function anyNumber() {
  return Math.floor(Math.random() * options.keys);
}

function leaderOf(number) {
  return leaders[partitions[number]];
}

/** Takes the connection that was free for longest: none is idle until its server closes it. */
function put(number, dueAt) {
  const server = leaderOf(number);
  const connection = server.free.shift();
  if (connection === undefined) server.waiting.push({ number, dueAt });
  else connection.put(number, dueAt);
}

function release(connection) {
  const { free, waiting } = connection.server;
  const next = waiting.shift();
  if (next === undefined) free.push(connection);
  else connection.put(next.number, next.dueAt);
}

function answered(connection, status, location) {
  const { number, dueAt } = connection;
  // One that was lost is free when it is there again.
  if (status !== 0) release(connection);
  if (location !== undefined) {
    leaders[partitions[number]] = serverAt(new URL(location).origin);
    put(number, dueAt);
  } else load?.answered(dueAt, status);
}

/** As many puts under way as there are connections, for `seconds`. */
function closedLoop({ seconds }) {
  const startedAt = performance.now();
  const endAt = startedAt + seconds * 1000;
  const cpuBefore = process.cpuUsage();
  const failed = {};
  let [underWay, puts] = [0, 0];
  const begin = () => {
    underWay += 1;
    put(anyNumber(), 0);
  };
  const end = () => {
    underWay -= 1;
    const now = performance.now();
    if (now < endAt) begin();
    else if (underWay === 0) {
      load = undefined;
      process.send({ puts, failed, seconds: (now - startedAt) / 1000, cpuMicros: cpuSince(cpuBefore) });
    }
  };
  load = {
    answered(_, status) {
      if (isDone(status)) {
        puts += 1;
        end();
      } else {
        count(failed, status);
        setTimeout(end, refusedPauseMs);
      }
    },
  };
  for (let i = 0; i < options.connections * servers.length; i += 1) begin();
}

/**
 * `rate` puts a second, each due at its own time, whatever the answers take. Tells of each slice of time, in order, when all puts that were due in it
 * are answered.
 */
function openLoop({ rate, slices, sliceSeconds }) {
  const startedAt = performance.now() + 1;
  const sliceMs = sliceSeconds * 1000;
  const inSlice = Math.round(rate * sliceSeconds);
  const all = slices * inSlice;
  const own = Array.from({ length: slices }, () => ({
    histogram: build(),
    failed: {},
    answered: 0,
    pauseMsMax: 0,
    lateMsMax: 0,
  }));
  let [sent, told, answeredAt, cpuBefore] = [0, 0, startedAt, process.cpuUsage()];
  const dueAt = (number) => startedAt + (number * sliceMs) / inSlice;
  const sliceOf = (due) => own[Math.min(slices - 1, Math.floor((due - startedAt) / sliceMs + 1e-9))];
  const sendDue = (now) => {
    for (let due = dueAt(sent); due <= now && sent < all; due = dueAt(sent)) {
      const slice = sliceOf(due);
      if (now - due > slice.lateMsMax) slice.lateMsMax = now - due;
      sent += 1;
      put(anyNumber(), due);
    }
  };
  const tell = () => {
    const { histogram, answered: ended, ...rest } = own[told];
    process.send({
      ...rest,
      unanswered: inSlice - ended,
      histogram: encodeIntoCompressedBase64(histogram),
      cpuMicros: cpuSince(cpuBefore),
    });
    cpuBefore = process.cpuUsage();
    told += 1;
  };
  load = {
    answered(due, status) {
      const now = performance.now();
      const slice = sliceOf(due);
      slice.answered += 1;
      if (isDone(status)) {
        slice.histogram.recordValue(Math.max(1, Math.round((now - due) * 1000)));
        if (now - answeredAt > slice.pauseMsMax) slice.pauseMsMax = now - answeredAt;
        answeredAt = now;
      } else count(slice.failed, status);
      while (told < slices && own[told].answered === inSlice) tell();
    },
  };
  const turn = () => {
    const now = performance.now();
    sendDue(now);
    if (told < slices && now < startedAt + slices * sliceMs + lastAnswersMs) {
      Atomics.wait(sleeper, 0, 0, turnMs);
      return void setImmediate(turn);
    }
    load = undefined;
    while (told < slices) tell();
  };
  turn();
}

function count(failed, status) {
  failed[status] = (failed[status] ?? 0) + 1;
}

function isDone(status) {
  return status === 200 || status === 201;
}

function cpuSince(before) {
  const { user, system } = process.cpuUsage(before);
  return user + system;
}
