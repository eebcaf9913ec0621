/** What the benchmarks that compare client libraries share. */
import { namesIn } from './report.js';
import { etcdAvailable, etcdMissing } from './targets.js';

export const allLayouts = ['auto', 'together', 'spread'];

/** Parses `--targets` and `--leaders` into the names of contenders. */
export function chooseSides(flags) {
  const layouts = [...new Set(namesIn(flags, 'leaders', allLayouts))];
  return chooseTargets(flags.targets, ['flotilla', 'etcd3']).flatMap((target) =>
    target === 'flotilla' ? layouts : target,
  );
}

/** Parses `--targets`. The names of those that run on etcd start with `etcd`. */
export function chooseTargets(list, allTargets) {
  const names = [...new Set(list.split(','))];
  const unknown = names.find((name) => !allTargets.includes(name));
  if (unknown !== undefined) throw new Error(`--targets accepts ${allTargets.join(', ')}, not "${unknown}"`);
  if (names.some((name) => name.startsWith('etcd')) && !etcdAvailable()) {
    throw new Error(`${etcdMissing}: install it or use --targets`);
  }
  return names;
}
