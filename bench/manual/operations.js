/** The figures of a cluster's operations. Each function takes saved results and returns Markdown. */
import { median } from '../lib/median.js';
import { figure, percent, table } from './format.js';

export function split({ phases, control, turns, bars }) {
  const titles = { before: 'Before', split: 'Copying, and deleting the old copies', after: 'A minute later' };
  const rates = Object.entries(titles).map(([name, title]) => {
    const { seconds, perSecond, p99Ms, pauseMs } = phases[name];
    return [title, Math.round(seconds), perSecond, control[name].perSecond, p99Ms, pauseMs];
  });
  const sizesOf = ({ warmUp: _, ...measured }) => [
    measured.before.diskMiB.total,
    Math.max(...Object.values(measured).map(({ diskMiB }) => diskMiB.peak)),
    measured.after.diskMiB.total,
  ];
  const checked = (what) => figure(bars.find((bar) => bar.what === what).value);
  return [
    `**During the split, the rate was ${percent(phases.split.perSecond / control.split.perSecond)} of the control's.** ` +
      `When the two clusters took turns afterwards, it was ${turns.map(({ ratio }) => percent(ratio)).join(', ')}.\n` +
      `Failed calls: ${checked('failed calls')}. A node grew by at most ${checked('extra memory of a node')} MiB.`,
    table(['Phase', 'Seconds', 'Calls/s', "Control's calls/s", 'p99 ms', 'Longest pause of writes, ms'], rates),
    table(
      ['Largest data directory, MiB', 'Before', 'Peak', 'A minute later'],
      [
        ['Split', ...sizesOf(phases)],
        ['Control', ...sizesOf(control)],
      ],
    ),
  ].join('\n\n');
}

export function capacity({ stages }) {
  return table(
    ['Data, GB', 'Keys', 'Disk, GB', 'Anonymous memory, MB', 'Gets/s', 'Get p99 ms', 'Puts/s', 'Put p99 ms'],
    stages.map(({ gigabytes, keys, diskGB, memoryMB, gets, puts }) => [
      ...[gigabytes, keys, diskGB, memoryMB],
      ...[gets.perSecond, gets.p99Ms, puts.perSecond, puts.p99Ms],
    ]),
    0,
  );
}

export function cliffs({ runs }) {
  const titles = {
    key: '`update` of one key',
    transaction: '`transaction` on two keys of different partitions',
    increments: '`txn` that increments those keys',
    lock: '`withLock` of one name',
    values: '`set` of 1 MB',
    watches: 'Opening and closing a watch',
  };
  const rows = Object.entries(titles).map(([name, title]) => {
    const at = (factor) => runs.filter((run) => run.workload === name && run.factor === factor);
    return [title, at(1)[0].callers, ...[1, 10, 100].map((factor) => median(at(factor).map((run) => run.perSecond)))];
  });
  const failed = runs.reduce((sum, { notApplied, unknown }) => sum + notApplied + unknown, 0);
  const memoryMb = Math.max(...runs.map((run) => run.memoryMb));
  return [
    table(['Workload', 'Base callers', '1 time', '10 times', '100 times'], rows),
    `Failed calls: ${figure(failed)}. A node used at most ${figure(memoryMb)} MB of anonymous memory.`,
  ].join('\n\n');
}

export function failover({ summary: { medianMs, worstMs }, rounds }) {
  return table(['Rounds', 'Median, ms', 'Worst, ms'], [[rounds.length, medianMs, worstMs]], 0);
}

export function archive({ flags, rates, lostPercent, ageSeconds, incrementMs, restores }) {
  const shares = rates.map((pair) => pair.with / pair.without);
  const [few, all] = [flags.keys / 10, flags.keys].map(figure);
  const rows = [
    ['Its base alone', restores.base],
    [`The base and ${figure(flags.increments)} increments`, restores.archive],
  ].map(([title, { seconds, peakMiB }]) => [title, seconds, peakMiB]);
  return [
    `With \`--every 1s\`, 16 callers wrote at ${percent(1 - lostPercent / 100)} of their rate without it. That is the median of ` +
      `${rates.length} pairs,\nwhich ranged from ${percent(Math.min(...shares))} to ${percent(Math.max(...shares))}. ` +
      `The newest point was at most ${figure(ageSeconds)} s old. An increment of 1,000 keys took\n` +
      `${figure(incrementMs[0])} ms in a store of ${few} keys, and ${figure(incrementMs[1])} ms in one of ${all}.`,
    table([`Restoring an archive of ${all} keys`, 'Seconds', 'Memory of the command, MiB'], rows),
  ].join('\n\n');
}
