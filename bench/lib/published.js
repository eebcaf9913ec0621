/** Where the manual's results are saved, and which of them must come from one run of `publish`. */
import { dirname, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { faultsOf } from './host-faults.js';

export const resultsDirectory = fileURLToPath(new URL('../results', import.meta.url));

/** The file for a run with `--out`. A run that failed its host check must not replace the manual's results. */
export function resultFile(out, host) {
  const isRefused = dirname(resolve(out)) === resultsDirectory && faultsOf(host).length > 0;
  return isRefused ? `${out.replace(/\.json$/, '')}.bad-host.json` : out;
}

/** The comparisons with etcd that must come from one run, in its order, each with its flags for `publish --quick`. */
export const publishedTogether = {
  ycsb: '--keys 1000 --turns 1 --seconds 0.2 --seconds-large 0.2 --warm-up 0.2',
  everyday: '--rows get,set,mirror --keys 1000 --turns 1 --seconds 0.2 --warm-up 0.2',
  fleet: '--rows count,scan,lease --keys 1000 --turns 1 --seconds 0.2 --warm-up 0.2',
  cold: '--rows list-1000 --keys 50000 --turns 1 --seconds 0.2 --warm-up 0.2',
  client: '--keys 1000 --turns 1 --seconds 0.2 --warm-up 0.2',
  distance: '--rows get --samples 1 --seconds 1 --warm-up 0.2',
  neighbours: '--loads count --keys 10000 --seconds 1',
};

/**
 * All that `publish` runs. The README does not draw on `interfaces`, so its result may also come from a run of its own.
 */
export const published = {
  ...publishedTogether,
  interfaces: '--keys 200 --keys-large 1000 --turns 1 --turns-tools 1 --seconds 0.1 --warm-up 0.1',
};
