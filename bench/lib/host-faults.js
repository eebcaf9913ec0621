/** Judges the measurements of host.js. The limits are wide enough for an idle virtual machine on a shared host. */

/** `factorMax` is the most by which two measurements may differ, in either direction. */
const times = {
  taskMicros: { title: 'the CPU task', factorMax: 1.25 },
  // On an idle machine, it takes over twice as long if the kernel puts the two processes on different cores.
  roundTripMicros: { title: 'a loopback round trip', factorMax: 4 },
  fsyncMicros: { title: 'an fsync', factorMax: 3 },
};

/** A host that is starved evenly does not drift, so these limits are absolute. */
const cpuShareMin = 0.85;
const roundTripMicrosMax = 250;
const stolenShareMax = 0.05;
const foreignShareMax = 0.1;

const percent = (share) => `${Math.round(100 * share)}%`;
const micros = (value) => `${Math.round(value).toLocaleString('en-US')} µs`;

/**
 * The reasons not to publish a run, as clauses. With `first`, the measurement that began a series of runs, the run must
 * also agree with that.
 */
export function faultsOf({ before, after, stolenShare, foreignShare }, first) {
  const faults = [
    ...faultsAt('at the start', before, first),
    ...faultsAt('at the end', after, first),
    ...driftBetween(before, 'at the start', after, 'at the end'),
  ];
  if (stolenShare > stolenShareMax) faults.push(`other guests took ${percent(stolenShare)} of the cores' time`);
  if (foreignShare > foreignShareMax) faults.push(`other processes took ${percent(foreignShare)} of the cores' time`);
  return faults;
}

/** The faults of one measurement, which was made `when`. */
export function faultsAt(when, measured, first) {
  const { cpuShare, roundTripMicros } = measured;
  const faults = first === undefined ? [] : driftBetween(first, 'before the first benchmark', measured, when);
  if (cpuShare < cpuShareMin) faults.push(`the CPU task got only ${percent(cpuShare)} of the cores' time ${when}`);
  if (roundTripMicros > roundTripMicrosMax)
    faults.push(`a loopback round trip took ${micros(roundTripMicros)} ${when}`);
  return faults;
}

function driftBetween(earlier, earlierWhen, later, laterWhen) {
  return Object.entries(times)
    .filter(([name, { factorMax }]) => Math.max(earlier[name] / later[name], later[name] / earlier[name]) > factorMax)
    .map(
      ([name, { title }]) =>
        `${title} took ${micros(earlier[name])} ${earlierWhen} and ${micros(later[name])} ${laterWhen}`,
    );
}

export function hostText({ taskMicros, cpuShare, roundTripMicros, fsyncMicros }) {
  return (
    `CPU task ${micros(taskMicros)} with ${percent(cpuShare)} of the cores' time, ` +
    `loopback round trip ${micros(roundTripMicros)}, fsync ${micros(fsyncMicros)}`
  );
}
