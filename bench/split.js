/**
 * Measures what the split of a large partition costs a steady load, and how much disk space it takes.
 *
 *   npm run bench -- split [--gigabytes 0.4] [--value-bytes 4000] [--callers 32] [--seconds 15] [--after-seconds 60]
 *       [--settings JSON] [--out FILE]
 *
 * Fills the only partition of three nodes. The callers of one client then overwrite and read random keys in equal
 * shares. The rate is measured for --seconds after a warm-up of that length, throughout the split including the deletion
 * of the moved rows, and for --seconds that end --after-seconds after it.
 *
 * Overwrites alone change a cluster's rate and enlarge its directories. So a control, which was created with two
 * partitions, then gets the same data, and the same callers for the same times. At the end the two clusters take three
 * turns each, in alternating order, so that a change in the machine's speed affects both.
 *
 * With --callers 0 there is no load and no control, and the directory is compared with its size before the split.
 *
 * The pause is the longest time during the split in which no write was acknowledged. Extra memory is the growth of a
 * node's anonymous resident memory over its peak before the split. Disk is the largest data directory at a phase's end.
 */
import { defaults } from '../dist/config/config.js';
import { withAutoLimits } from '../dist/cluster/host/auto-limits.js';
import { Bars, median, parseFlags, sleep, Table, writeReport } from './lib/report.js';
import { withSteadyLoad } from './lib/steady-load.js';

const goals = { pauseMs: 500, shareDuring: 0.5, extraMiB: 150, shareAfter: 0.9, diskAfter: 1.2 };
const turnCount = 3;
const lasting = (seconds) => () => sleep(1000 * seconds);

export async function split(args) {
  const flags = parseFlags(args, {
    gigabytes: 0.4,
    'value-bytes': 4000,
    callers: 32,
    seconds: 15,
    'after-seconds': 60,
    settings: '{}',
  });
  const { seconds, callers } = flags;
  if (!(seconds > 0 && seconds <= flags['after-seconds']))
    throw new Error('--seconds must be from 1 to --after-seconds');
  const settings = JSON.parse(flags.settings);
  const shared = { bytes: flags.gigabytes * 1e9, valueBytes: flags['value-bytes'], callers, readShare: 0.5 };
  const splitOptions = { ...shared, caption: 'One partition, which is split', partitions: 'auto', settings };
  const controlOptions = { ...shared, caption: 'Control: two partitions', partitions: 2, settings: likeAuto(settings) };

  const report = await withSteadyLoad(splitOptions, async (load) => {
    const phases = await runPhases(load, () => splitOnce(load.store), flags);
    if (callers === 0) return { phases };
    await load.rest();
    return withSteadyLoad(controlOptions, async (control) => ({
      phases,
      control: await runPhases(control, lasting(phases.split.seconds), flags),
      turns: await takeTurns({ split: load, control }, seconds / turnCount),
    }));
  });
  console.log();
  const bars = callers === 0 ? checkIdleGoals(report.phases) : checkGoals(report);
  writeReport(flags, { ...report, bars: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

/** Gives a cluster with a fixed count the limits and the leader placement that `auto` implies. */
function likeAuto(settings) {
  const { raft, state } = withAutoLimits(defaults, 2);
  return {
    ...settings,
    raft: { ...raft, ...settings.raft },
    state: { ...state, ...settings.state },
    placement: { ...settings.placement, leaders: 'together' },
  };
}

async function runPhases(load, work, { seconds, 'after-seconds': afterSeconds }) {
  return {
    warmUp: await load.phase('warm-up', lasting(seconds)),
    before: await load.phase('before', lasting(seconds)),
    split: await load.phase('during', work),
    settling: await load.phase('settling', lasting(afterSeconds - seconds)),
    after: await load.phase('after', lasting(seconds)),
  };
}

async function splitOnce({ cluster }) {
  await cluster.splitPartition(1);
  while ((await cluster.partitioning()).splits.length > 0) await sleep(250);
  if ((await cluster.partitioning()).count < 2) throw new Error('the split was abandoned; check the free disk space');
}

async function takeTurns(loads, seconds) {
  const table = new Table([['turn'], ['split calls/s'], ['control calls/s'], ['ratio']], 'Taking turns');
  const turns = [];
  for (let number = 1; number <= turnCount; number += 1) {
    const turn = {};
    for (const name of number % 2 === 1 ? ['split', 'control'] : ['control', 'split']) {
      await Promise.all([loads.split.rest(), loads.control.rest()]);
      turn[name] = await loads[name].during(lasting(seconds));
    }
    const ratio = turn.split.perSecond / turn.control.perSecond;
    table.row([number, turn.split.perSecond.toFixed(0), turn.control.perSecond.toFixed(0), ratio.toFixed(2)]);
    turns.push({ ...turn, ratio });
  }
  return turns;
}

function checkIdleGoals({ before, after }) {
  const bars = new Bars();
  bars.check('directory afterwards, relative to before', after.diskMiB.total / before.diskMiB.total, goals.diskAfter);
  return bars;
}

function checkGoals({ phases: { before, split: during, settling, after }, control, turns }) {
  const bars = new Bars();
  bars.check('failed calls', during.failed + settling.failed + after.failed, 0);
  bars.check('longest pause of writes during the split', during.pauseMs, goals.pauseMs, ' ms');
  const extraMiB = Math.max(...during.ownMiB.map((own, at) => own - before.ownMiB[at]));
  bars.check('extra memory of a node', extraMiB, goals.extraMiB, ' MiB');
  const shareDuring = during.perSecond / control.split.perSecond;
  bars.least('throughput during the split, relative to the control', shareDuring, goals.shareDuring);
  const shareAfter = after.perSecond / control.after.perSecond;
  bars.least('throughput afterwards, relative to the control', shareAfter, goals.shareAfter);
  bars.least('throughput in turns, relative to the control', median(turns.map(({ ratio }) => ratio)), goals.shareAfter);
  const diskAfter = after.diskMiB.total / control.after.diskMiB.total;
  bars.check('directory afterwards, relative to the control', diskAfter, goals.diskAfter);
  return bars;
}
