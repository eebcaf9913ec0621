/** Runs one workload through Flotilla's client and through etcd3, in alternating turns. Each gets three nodes. */
import { startCluster } from '../../dist/testing/cluster.js';
import { Helper } from './helper.js';
import { waitAtRest } from './processes.js';
import { median } from './report.js';
import { etcdAvailable, startEtcd } from './targets.js';

/** Parses `--targets`. Every target except `flotilla` runs on etcd. */
export function chooseTargets(list, allTargets) {
  const names = [...new Set(list.split(','))];
  const unknown = names.find((name) => !allTargets.includes(name));
  if (unknown !== undefined) throw new Error(`--targets accepts ${allTargets.join(', ')}, not "${unknown}"`);
  if (names.some((name) => name !== 'flotilla') && !etcdAvailable()) {
    throw new Error('etcd is not on the PATH: install it (Debian: apt-get install etcd-server) or use --targets');
  }
  return names;
}

/** Each target runs `script` in a process of its own, which gets `load` with every turn. `onRun` gets each result. */
export async function runInTurns(names, flags, { script, load, onRun }) {
  const targets = names.map((name) => ({ name, helper: new Helper(script) }));
  let flotilla, etcd;
  const run = async ({ name, helper }, seconds) => {
    // Compaction that one run leaves behind must not slow the next.
    await waitAtRest([...(flotilla?.nodes.map(({ pid }) => pid) ?? []), ...(etcd?.pids() ?? [])]);
    const urls = name === 'flotilla' ? flotilla.nodes.map(({ url }) => url) : [await etcd.leaderUrl()];
    return helper.ask({ target: name, urls, seconds, ...load });
  };
  try {
    if (names.includes('flotilla')) flotilla = await startCluster({ partitions: 12, timeoutMs: 60_000 });
    if (names.some((name) => name !== 'flotilla')) etcd = await startEtcd();
    if (flags['warm-up'] > 0) for (const target of targets) await run(target, flags['warm-up']);
    const runs = [];
    for (let turn = 1; turn <= flags.turns; turn += 1) {
      for (const target of turn % 2 === 1 ? targets : targets.toReversed()) {
        runs.push({ target: target.name, turn, ...(await run(target, flags.seconds)) });
        onRun(runs.at(-1));
      }
    }
    return runs;
  } finally {
    for (const { helper } of targets) await helper.stop();
    await flotilla?.close();
    await etcd?.close();
  }
}

export function medianRate(runs, name) {
  return median(runs.filter(({ target }) => target === name).map(({ perSecond }) => perSecond));
}
