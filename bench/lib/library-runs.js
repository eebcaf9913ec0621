/** What the benchmarks that compare client libraries share. */
import { etcdAvailable } from './targets.js';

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
