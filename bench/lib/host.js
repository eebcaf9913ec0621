/** The host check: every benchmark measures the machine before its nodes start, and again when they are gone. */
import { readFileSync } from 'node:fs';
import { Helper } from './helper.js';
import { faultsOf, hostText } from './host-faults.js';
import { clockTicksPerSecond } from './processes.js';

const endRepeatsMax = 4;

/** Resolves to `{ taskMicros, cpuShare, roundTripMicros, fsyncMicros }` after about two seconds. */
export async function measureHost() {
  const probe = new Helper('host-probe.js');
  try {
    return await probe.ask({});
  } finally {
    await probe.stop();
  }
}

/** Runs `benchmark` between two measurements, prints them with their faults, and returns them. */
export async function withHostCheck(benchmark) {
  const before = await measureHost();
  console.log(`Host at the start: ${hostText(before)}`);
  const start = coreTimes();
  await benchmark();
  const host = { before, after: undefined, ...sharesBetween(start, coreTimes()) };
  host.after = await measureHost();
  // The kernel may still be freeing the benchmark's files. A host that has drifted fails the repeats too.
  const isEndFaulty = () => faultsOf(host).length > faultsOf({ ...host, after: before }).length;
  for (let repeat = 0; repeat < endRepeatsMax && isEndFaulty(); repeat += 1) host.after = await measureHost();
  const [stolen, foreign] = [host.stolenShare, host.foreignShare].map((share) => `${(100 * share).toFixed(1)}%`);
  console.log(`\nHost at the end: ${hostText(host.after)}`);
  console.log(`During the run, other guests took ${stolen} of the cores' time, and other processes ${foreign}.`);
  const faults = faultsOf(host);
  if (faults.length > 0) console.log(`HOST CHECK FAILED, so this run cannot be published: ${faults.join('; ')}.`);
  return host;
}

/** These cover the whole run, so they also show a disturbance that began and ended between the two measurements. */
function sharesBetween(start, end) {
  const shareOf = (name) => (end[name] - start[name]) / ((end.seconds - start.seconds) * end.cores);
  return { stolenShare: shareOf('stolen'), foreignShare: Math.max(0, shareOf('user') - shareOf('ownUser')) };
}

/**
 * Seconds so far on the cores that this process may use. `ownUser` includes the subprocesses that have ended. System
 * time is omitted, because the kernel's threads spend some of it for the benchmark.
 */
function coreTimes() {
  const cores = allowedCores();
  const lines = readFileSync('/proc/stat', 'utf8').match(/^cpu\d.*/gm);
  const times = lines.map((line) => line.slice('cpu'.length).split(' ')).filter(([core]) => cores.has(Number(core)));
  const sum = (rows, columns) =>
    rows.flatMap((row) => columns.map((at) => Number(row[at]))).reduce((all, ticks) => all + ticks, 0) /
    clockTicksPerSecond;
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const own = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // See proc(5): user and nice; steal; utime and cutime.
  const seconds = { user: sum(times, [1, 2]), stolen: sum(times, [8]), ownUser: sum([own], [11, 13]) };
  return { ...seconds, cores: times.length, seconds: performance.now() / 1000 };
}

/** Parses a list such as `0-3,8`. */
function allowedCores() {
  const [, list] = /^Cpus_allowed_list:\s*(\S+)/m.exec(readFileSync('/proc/self/status', 'utf8'));
  const coresIn = (range) => {
    const [first, last = first] = range.split('-').map(Number);
    return Array.from({ length: last - first + 1 }, (_, at) => first + at);
  };
  return new Set(list.split(',').flatMap(coresIn));
}
