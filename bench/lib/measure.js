/** Runs an external closed-loop generator once against a target of targets.js, and computes the figures. */
import { cpuSeconds, peakMemoryMiB } from './processes.js';
import { percentile, runWrk } from './wrk.js';

/** A request failed or was redirected, or a leader changed, so the figures are meaningless. */
export class InvalidRun extends Error {}

/**
 * `load` lists the contender's servers, and `dialect` selects the request format (see `requestsOf`). `run` holds the
 * options for `makeLoad`. Throws `InvalidRun` if the run is invalid. Each put in a batch counts as an operation, but
 * latency is per request.
 */
export async function measure({ name, target, load: servers, dialect, makeLoad = runWrk }, run) {
  const [leadership, redirects] = [await target.leadership(), await target.redirects()];
  let [cpuBefore, begunAt] = [];
  const onBegin = () => ([cpuBefore, begunAt] = [cpuSeconds(target.pids()), performance.now()]);
  const { requests, errors, histogram, seconds } = await makeLoad({ ...run, target: dialect, servers, onBegin });
  const cpu = cpuSeconds(target.pids()) - cpuBefore;
  const cores = (cpu * 1000) / (performance.now() - begunAt);
  const failures = Object.entries(errors).filter(([, count]) => count > 0);
  if (failures.length > 0)
    throw new InvalidRun(`invalid run of ${name}: ${JSON.stringify(Object.fromEntries(failures))}`);
  if ((await target.leadership()) !== leadership) throw new InvalidRun(`invalid run of ${name}: a leader changed`);
  const redirected = (await target.redirects()) - redirects;
  if (redirected > 0) throw new InvalidRun(`invalid run of ${name}: ${redirected} requests were redirected`);
  const operations = requests * (run.operation === 'batch' ? run.batchSize : 1);
  const at = (share) => percentile(histogram, share) / 1000;
  return {
    target: name,
    operation: run.operation,
    connections: run.connections,
    perSecond: operations / seconds,
    p50Ms: at(0.5),
    p99Ms: at(0.99),
    p999Ms: at(0.999),
    cpuMicrosPerOperation: (cpu / operations) * 1e6,
    cores,
    peakMemoryMiB: peakMemoryMiB(target.pids()),
  };
}
