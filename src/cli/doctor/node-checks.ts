/** The checks on each node's statistics. Thresholds follow `config/deploy/prometheus-alerts.yaml` where it has one. */
import { isLoopback, usesTls } from '../../client/http/addresses.ts';
import { FlotillaError, type Histogram, type NodeStats } from '../../client/connect.ts';
import { formatBytes, formatCount } from '../terminal/progress.ts';
import { countOf } from '../terminal/report.ts';
import { statsMissing } from './cluster-checks.ts';
import { fail, ok, orOk, skip, warn, type Check, type Finding } from './finding.ts';
import { notReportedBy } from './gaps.ts';
import { repairSpace } from './repair-space-check.ts';

const dayMs = 86_400_000;
const thresholds = {
  certificateDaysMin: 14,
  /** Twice the default of `storage.diskFreeBytesMin`, below which writes are refused. */
  diskFreeBytesMin: 2 * 1024 ** 3,
  diskFreeShareMin: 0.1,
  fsyncP99SecondsMax: 0.25,
  fsyncMedianSecondsMax: 0.025,
  /** With fewer, one slow fsync at startup would be the 99th percentile. */
  fsyncSamplesMin: 100,
  descriptorLimitMin: 8192,
  /** Client connections get at most half of the limit. */
  descriptorShareMax: 0.5,
  clockSkewMsMax: 1000,
} as const;

interface NodeRule<Figure> {
  readonly figure: (node: NodeStats) => Figure | undefined;
  /** If no node has a problem, the summary shows the one with the highest value. */
  readonly badness: (figure: Figure) => number;
  readonly describe: (figure: Figure) => string;
  readonly check: (figure: Figure, message: string) => Finding | undefined;
}

/** Returns a finding for each node with a problem, or else one for the node that is closest to having one. */
function checkNodes<Figure>(stats: readonly NodeStats[] | FlotillaError, rule: NodeRule<Figure>): Finding[] {
  if (stats instanceof FlotillaError) return [statsMissing(stats)];
  const nodes = stats.flatMap((node) => {
    const figure = rule.figure(node);
    return figure === undefined ? [] : { figure, message: `${node.id}: ${rule.describe(figure)}` };
  });
  const [worst] = nodes.toSorted((one, other) => rule.badness(other.figure) - rule.badness(one.figure));
  if (worst === undefined) return [skip('no node reports it', 'Check it on the machines themselves.')];
  const lacking = stats.filter((node) => node.version !== undefined && rule.figure(node) === undefined);
  const scope = stats.length === 1 ? '' : ` (worst of ${countOf(nodes.length, 'node')})`;
  return orOk(
    [...nodes.map(({ figure, message }) => rule.check(figure, message)), notReportedBy(lacking.map(({ id }) => id))],
    worst.message + scope,
  );
}

export const certificates: Check = ({ status, stats, nowMs }) => {
  const exposed = status.nodes.filter(({ http }) => !usesTls(http) && !isLoopback(http)).map(({ nodeId }) => nodeId);
  const plaintext = warn(
    `no TLS on ${exposed.join(', ')}`,
    'Traffic can be read and altered. See docs/operations/security.md#move-a-running-cluster-to-tls.',
  );
  const hasCertificates = !(stats instanceof FlotillaError) && stats.some((node) => node.certificate !== undefined);
  if (!hasCertificates && !status.nodes.some(({ http }) => usesTls(http))) {
    return [exposed.length > 0 ? plaintext : ok('no TLS, and all addresses are loopback')];
  }
  const renew = 'Run "flotilla cert renew" and copy the files to the node, which reloads them. Check the CA too.';
  const hasTls = ({ id, certificate }: NodeStats): boolean =>
    certificate !== undefined || status.nodes.some(({ nodeId, http }) => nodeId === id && usesTls(http));
  const expiry = checkNodes(stats instanceof FlotillaError ? stats : stats.filter(hasTls), {
    figure: ({ certificate }) => certificate && (certificate.expiresAt.getTime() - nowMs) / dayMs,
    badness: (days) => -days,
    describe: (days) => (days <= 0 ? 'expired' : `expires in ${countOf(Math.floor(days), 'day')}`),
    check: (days, message) => {
      if (days <= 0) return fail(message, renew);
      return days < thresholds.certificateDaysMin ? warn(message, renew) : undefined;
    },
  });
  return exposed.length > 0 ? [plaintext, ...expiry] : expiry;
};

export const disk: Check = (observed) => {
  const advice = 'Check the device and the kernel log. See docs/operations/recovery.md#a-node-is-down-or-not-ready.';
  const stalls = [...observed.probes].flatMap(([nodeId, probe]) => {
    if ('error' in probe || probe.diskStalledMs === undefined) return [];
    return fail(`${nodeId}: the disk has not responded for ${Math.floor(probe.diskStalledMs / 1000)} s`, advice);
  });
  const space = diskSpace(observed).filter(({ level }) => stalls.length === 0 || level !== 'ok');
  return [...stalls, ...space, ...repairSpace(observed)];
};

const diskSpace: Check = ({ stats, probes }) => {
  const advice = 'Enlarge the disk, delete keys, or add a node. See docs/operations/recovery.md#free-disk-space.';
  // Nodes apply their own threshold, and report it to each other.
  const full = new Set([...probes.values()].flatMap((probe) => ('error' in probe ? [] : probe.warnings)));
  if (full.size > 0) return Array.from(full, (warning) => fail(warning, advice));
  return checkNodes(stats, {
    figure: (node) => node.disk,
    badness: ({ freeBytes }) => -freeBytes,
    describe: ({ freeBytes, totalBytes }) => `${formatBytes(freeBytes)} of ${formatBytes(totalBytes)} free`,
    check: ({ freeBytes, totalBytes }, message) =>
      freeBytes < Math.max(thresholds.diskFreeBytesMin, totalBytes * thresholds.diskFreeShareMin)
        ? warn(message, `That is under 2 GiB or 10%, and a nearly full disk refuses writes. ${advice}`)
        : undefined,
  });
};

export const fsync: Check = ({ stats }) =>
  checkNodes(stats, {
    figure: (node) => node.fsync && summarize(node.fsync.seconds),
    badness: ({ p99 }) => p99,
    describe: ({ median, p99, samples }) =>
      samples === 0
        ? 'no fsync yet'
        : `median ${shownBound(median)}, p99 ${shownBound(p99)}, in ${countOf(samples, 'fsync')} since its start`,
    check: ({ median, p99, samples }, message) =>
      samples >= thresholds.fsyncSamplesMin &&
      (p99 > thresholds.fsyncP99SecondsMax || median > thresholds.fsyncMedianSecondsMax)
        ? warn(message, 'Every write waits for fsync. Put the data on a local SSD that nothing else keeps busy.')
        : undefined,
  });

/** A quantile is the upper bound of its bucket, in seconds. */
function summarize({ bounds, counts }: Histogram): { median: number; p99: number; samples: number } {
  const samples = counts.reduce((sum, count) => sum + count, 0);
  const quantile = (share: number): number => {
    let seen = 0;
    return bounds[counts.findIndex((count) => (seen += count) >= samples * share)] ?? Infinity;
  };
  return { median: quantile(0.5), p99: quantile(0.99), samples };
}

function shownBound(seconds: number): string {
  return seconds === Infinity ? 'off the scale' : `up to ${formatCount(seconds * 1000)} ms`;
}

export const descriptors: Check = ({ stats }) =>
  checkNodes(stats, {
    figure: (node) => node.descriptors,
    badness: ({ open, limit }) => open / limit,
    describe: ({ open, limit }) => `${formatCount(open)} of ${formatCount(limit)} open`,
    check: ({ open, limit }, message) =>
      limit < thresholds.descriptorLimitMin || open > limit * thresholds.descriptorShareMax
        ? warn(
            message,
            `This limits connections. Restart it with ulimit -n or LimitNOFILE at ${Math.max(65_536, 2 * limit)}.`,
          )
        : undefined,
  });

export const clocks: Check = ({ stats, statsTookMs }) => {
  if (stats instanceof FlotillaError) return [statsMissing(stats)];
  const times = stats.flatMap(({ id, timeMs }) => (timeMs === undefined ? [] : { id, timeMs }));
  times.sort((one, other) => one.timeMs - other.timeMs);
  const [first, last] = [times[0], times.at(-1)];
  if (first === undefined || last === undefined || first === last) return [ok('only one clock was read')];
  const skewMs = last.timeMs - first.timeMs;
  if (skewMs - statsTookMs <= thresholds.clockSkewMsMax) return [ok(`read within ${formatCount(skewMs)} ms`)];
  const advice = 'Expiry times of keys, tokens and certificates depend on the clocks. Run NTP on every node.';
  return [warn(`${last.id} is ${formatCount(Math.round(skewMs / 1000))} s ahead of ${first.id}`, advice)];
};
