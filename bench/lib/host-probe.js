/**
 * Measures the machine for host.js, in a new process each time, so that all measurements have the same heap and the
 * same compiled code. The same file runs as the threads of the CPU task and as the other end of the round trips.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, fdatasyncSync, openSync, writeSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { Helper } from './helper.js';
import { median } from './median.js';
import { makeDirectory, removeDirectory } from './processes.js';

/** A figure is the median of several windows, so that one short disturbance does not change it. */
const windowCount = 7;
const windowMs = 60;
const block = Buffer.alloc(4096, 'flotilla');
const records = Array.from({ length: 1000 }, (_, number) => ({ key: `item/${number}`, number }));

async function measure() {
  return { ...(await measureCpu()), roundTripMicros: await measureRoundTrip(), fsyncMicros: await measureFsync() };
}

/** Runs the task on all cores at once. `cpuShare` is the part of the cores' time that the threads got. */
async function measureCpu() {
  const threads = Array.from({ length: availableParallelism() }, () => new Worker(new URL(import.meta.url)));
  const ask = async (thread) => {
    thread.postMessage('run');
    return (await once(thread, 'message'))[0];
  };
  const windows = await eachWindow(async () => {
    const [cpuBefore, startedAt] = [process.cpuUsage(), performance.now()];
    const taskMicros = median(await Promise.all(threads.map(ask)));
    const { user, system } = process.cpuUsage(cpuBefore);
    return { taskMicros, cpuShare: (user + system) / 1000 / (performance.now() - startedAt) / threads.length };
  });
  await Promise.all(threads.map((thread) => thread.terminate()));
  const medianOf = (figure) => median(windows.map((window) => window[figure]));
  return { taskMicros: medianOf('taskMicros'), cpuShare: medianOf('cpuShare') };
}

function cpuTask() {
  const text = JSON.stringify(records);
  JSON.parse(text);
  createHash('sha256').update(text).digest();
}

async function measureRoundTrip() {
  const echo = new Helper('host-probe.js', ['echo']);
  const socket = connect({ host: '127.0.0.1', port: await echo.nextMessage(), noDelay: true });
  const roundTrip = () => {
    socket.write('.');
    return once(socket, 'data');
  };
  const micros = median(await eachWindow(() => meanMicros(roundTrip)));
  socket.destroy();
  await echo.stop();
  return micros;
}

/** Appends to a file in the directory that also holds the nodes' data, as a log does. */
async function measureFsync() {
  const directory = makeDirectory('flotilla-host-');
  const file = openSync(join(directory, 'log'), 'a');
  const append = () => {
    writeSync(file, block);
    fdatasyncSync(file);
  };
  const micros = median(await eachWindow(() => meanMicros(append)));
  closeSync(file);
  removeDirectory(directory);
  return micros;
}

/** Omits the first window, which includes starting and compiling. */
async function eachWindow(measureWindow) {
  const results = [];
  while (results.length <= windowCount) results.push(await measureWindow());
  return results.slice(1);
}

/** Repeats `step` for one window. Unlike a median, the mean includes the time in which another process had the core. */
async function meanMicros(step) {
  const startedAt = performance.now();
  for (let steps = 1; ; steps += 1) {
    await step();
    const elapsedMs = performance.now() - startedAt;
    if (elapsedMs >= windowMs) return (elapsedMs * 1000) / steps;
  }
}

if (!isMainThread) {
  parentPort.on('message', async () => parentPort.postMessage(await meanMicros(cpuTask)));
} else if (process.argv[2] === 'echo') {
  const server = createServer({ noDelay: true }, (socket) => socket.on('error', () => undefined).pipe(socket));
  server.listen(0, '127.0.0.1', () => process.send(server.address().port));
} else {
  process.on('message', async () => process.send(await measure()));
}
