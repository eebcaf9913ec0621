/** Starts subprocesses and reads their resource use from /proc and their directories (Linux only). */
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { clearInterval } from 'node:timers';
import { setTimeout as sleep } from 'node:timers/promises';

export const clockTicksPerSecond = 100;

/** The CPU time of these processes so far, user plus system, in seconds. */
export function cpuSeconds(pids) {
  let ticks = 0;
  for (const pid of pids) {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    ticks += Number(fields[11]) + Number(fields[12]);
  }
  return ticks / clockTicksPerSecond;
}

/** CPU steal time so far, summed over all cores, in seconds. A run with unusually much of it is unreliable. */
export function stolenSeconds() {
  const [, ...ticks] = readFileSync('/proc/stat', 'utf8').split('\n', 1)[0].trim().split(/\s+/);
  return Number(ticks[7]) / clockTicksPerSecond;
}

/** Waits until compaction and catch-up are over: for `spanMs`, the processes use under 10% of a core per three. */
export async function waitAtRest(pids, timeoutMs = 120_000, restPercent = 10, spanMs = 1000) {
  const until = performance.now() + timeoutMs;
  for (;;) {
    const [before, startedAt] = [cpuSeconds(pids), performance.now()];
    await sleep(spanMs);
    const percent = ((cpuSeconds(pids) - before) * 100_000) / (performance.now() - startedAt);
    if (percent < restPercent * Math.max(1, pids.length / 3)) return;
    if (performance.now() > until)
      throw new Error(`the nodes still use ${percent.toFixed(0)}% of a core after ${timeoutMs} ms`);
  }
}

/** Like `waitAtRest`, after a turn that wrote too little for a compaction to wait long for the disk. */
export function waitBriefly(pids) {
  return waitAtRest(pids, undefined, undefined, 250);
}

/** The largest peak resident memory among these processes, in MiB. */
export function peakMemoryMiB(pids) {
  const peaks = pids.map((pid) => Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0));
  return Math.max(...peaks) / 1024;
}

/**
 * The resident memory of a process, or 0 if it has exited. `own` is anonymous memory: heap, buffers and caches.
 * `mapped` is file-backed memory, which the kernel can reclaim: the program and the tables that LevelDB maps.
 */
export function residentMemoryMiB(pid) {
  let status;
  try {
    status = readFileSync(`/proc/${pid}/status`, 'utf8');
  } catch {
    return { own: 0, mapped: 0 };
  }
  const of = (name) => Number(new RegExp(`${name}:\\s+(\\d+)`).exec(status)?.[1] ?? 0) / 1024;
  return { own: of('RssAnon'), mapped: of('RssFile') };
}

/** The bytes that these processes have written to disk so far, including dirty pages. */
export function writtenBytes(pids) {
  return diskBytes(pids, /^write_bytes: (\d+)/m);
}

/** The bytes that these processes have read from the disk, not from the page cache. */
export function readBytes(pids) {
  return diskBytes(pids, /^read_bytes: (\d+)/m);
}

function diskBytes(pids, field) {
  return pids.reduce((sum, pid) => sum + Number(field.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1] ?? 0), 0);
}

/** Samples each node's resident memory and keeps the peak. Nodes may restart meanwhile. */
export class MemoryWatch {
  #nodes;
  #peaks = new Map();
  #timer;

  constructor(nodes, everyMs = 20) {
    this.#nodes = nodes;
    this.#sample();
    this.#timer = setInterval(() => this.#sample(), everyMs);
  }

  /** Highest `own` and highest `mapped` by node id, in MiB, since the start of the watch. */
  stop() {
    clearInterval(this.#timer);
    this.#sample();
    return this.#peaks;
  }

  #sample() {
    for (const { nodeId, pid } of this.#nodes) {
      const now = residentMemoryMiB(pid);
      const peak = this.#peaks.get(nodeId) ?? now;
      this.#peaks.set(nodeId, { own: Math.max(peak.own, now.own), mapped: Math.max(peak.mapped, now.mapped) });
    }
  }
}

/** The total size of the files in `directory`, or 0 if it does not exist. Tolerates concurrent changes. */
export function directoryBytes(directory) {
  let names;
  try {
    names = readdirSync(directory);
  } catch {
    return 0;
  }
  return names.reduce((sum, name) => sum + fileBytes(join(directory, name)), 0);
}

function fileBytes(path) {
  try {
    return statSync(path).size;
  } catch {
    return 0;
  }
}

const canTie = spawnSync('setpriv', ['--version']).error === undefined;
const tied = new Set();
const directories = new Set();
process.on('exit', () => {
  for (const child of tied) child.kill('SIGKILL');
  for (const directory of directories) removeDirectory(directory);
});

/** A new directory, removed by `removeDirectory` or when this process ends. */
export function makeDirectory(prefix) {
  const directory = mkdtempSync(join(tmpdir(), prefix));
  directories.add(directory);
  return directory;
}

/** Retries briefly, because a process that was just killed may still create a file. */
export function removeDirectory(directory) {
  directories.delete(directory);
  rmSync(directory, { recursive: true, force: true, maxRetries: 5, retryDelay: 20 });
}

/** Like `spawn`, but the child ends with this process. With `setpriv`, the kernel ensures that even after SIGKILL. */
export function spawnTied(command, args, options) {
  const child = canTie
    ? spawn('setpriv', ['--pdeathsig', 'KILL', '--', command, ...args], options)
    : spawn(command, args, options);
  tied.add(child);
  child.once('exit', () => tied.delete(child));
  return child;
}
