/** What the benchmarks that compare client libraries share. */
import { namesIn } from './report.js';
import { etcdAvailable } from './targets.js';

export const allLayouts = ['auto', 'together', 'spread'];

/** Parses `--targets` and `--leaders` into the names of contenders. */
export function chooseSides(flags) {
  const layouts = [...new Set(namesIn(flags, 'leaders', allLayouts))];
  return chooseTargets(flags.targets, ['flotilla', 'etcd3']).flatMap((target) =>
    target === 'flotilla' ? layouts : target,
  );
}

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
