/** Keeps a check from passing when a part of its input could not be read. */
import { FlotillaError } from '../../client/connect.ts';
import { skip, type Check, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';

/** Says what is missing from one source. Undefined if it was read completely. */
type Gap = (observed: Observation) => Finding | undefined;

const lateNodeAdvice = 'If it is running and has data, run doctor again, or raise limits.statusTimeoutMs.';

/** If a source has a gap, the check still reports its problems and notes, and says `skip` in place of `ok`. */
export function needing(gaps: readonly Gap[], check: Check): Check {
  return (observed) => {
    const findings = check(observed);
    const gap = gaps.map((one) => one(observed)).find((finding) => finding !== undefined);
    if (gap === undefined || findings.some(({ level }) => level === 'skip')) return findings;
    return [...findings.filter(({ advice }) => advice !== undefined), gap];
  };
}

/** A check that cannot do without any statistics reports their absence itself. */
export const allNodes: Gap = (observed) => {
  const ids = nodesWithoutStats(observed);
  if (ids.length === 0) return undefined;
  return skip(
    `${ids.join(', ')} sent no statistics, and ${ids.length === 1 ? 'was' : 'were'} not examined`,
    lateNodeAdvice,
  );
};

export const wholeHistory: Gap = ({ history }) => {
  if (history instanceof FlotillaError) return unread('history', history);
  return history.missing.length === 0
    ? undefined
    : skip(`${history.missing.join(', ')} sent no history`, lateNodeAdvice);
};

export const featureLevels: Gap = ({ upgrade }) =>
  upgrade instanceof FlotillaError ? unread('feature levels', upgrade) : undefined;

export const splits: Gap = ({ partitioning }) =>
  partitioning instanceof FlotillaError ? unread('list of splits', partitioning) : undefined;

export function nodesWithoutStats({ status, stats }: Pick<Observation, 'status' | 'stats'>): string[] {
  if (stats instanceof FlotillaError) return [];
  const reporting = new Set(stats.flatMap(({ id, version }) => (version === undefined ? [] : id)));
  return status.nodes.map(({ nodeId }) => nodeId).filter((nodeId) => !reporting.has(nodeId));
}

/** For nodes whose statistics lack the figure of a check. */
export function notReportedBy(ids: readonly string[]): Finding | undefined {
  return ids.length === 0
    ? undefined
    : skip(`not reported by ${ids.join(', ')}`, 'Check it on the machines themselves.');
}

export function unread(subject: string, { code, detail }: FlotillaError): Finding {
  if (code === 'forbidden') return skip('the token may not read statistics', 'Use a token with the monitor role.');
  return skip(`no ${subject}: ${detail}`, 'Run doctor again, or pass another node with --server.');
}
