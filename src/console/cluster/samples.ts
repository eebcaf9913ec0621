/** Joins the responses of `GET /v1/cluster/history`, and finds the outages in them. */
import type { Sample } from '../api/types.ts';

const spanMs = 30 * 60_000;
/** The page knows the node's clock only roughly. */
const aheadMsMax = 10_000;

/**
 * Returns the samples of the last half hour, oldest first. Of two for the same time, the later in `samples` wins unless
 * it covers fewer nodes: a node's history dies with it, but a console that was open keeps showing it.
 */
export function joinSamples(samples: readonly Sample[], nowMs: number): Sample[] {
  const byTime = new Map<number, Sample>();
  for (const sample of samples) {
    const atMs = Date.parse(sample.at);
    if (atMs < nowMs - spanMs || atMs > nowMs + aheadMsMax) continue;
    if (sample.nodes.length >= (byTime.get(atMs)?.nodes.length ?? 0)) byTime.set(atMs, sample);
  }
  return [...byTime].sort(([one], [other]) => one - other).map(([, sample]) => sample);
}

export interface Point {
  readonly atMs: number;
  /** Undefined where no node has a sample, which a plot shows as a gap. */
  readonly sample: Sample | undefined;
}

export function pointsOf(samples: readonly Sample[], intervalMs: number): Point[] {
  return samples.flatMap((sample, index) => {
    const atMs = Date.parse(sample.at);
    const gapAtMs = Date.parse(samples[index - 1]?.at ?? sample.at) + intervalMs;
    return [...(gapAtMs < atMs ? [{ atMs: gapAtMs, sample: undefined }] : []), { atMs, sample }];
  });
}

export interface Outage {
  readonly node: string;
  readonly fromMs: number;
  readonly toMs: number;
}

/** The periods in which a node was unreachable, in the order of their starts. */
export function outagesOf(samples: readonly Sample[], intervalMs: number): Outage[] {
  const outages: { node: string; fromMs: number; toMs: number }[] = [];
  for (const { at, unreachable } of samples) {
    const toMs = Date.parse(at);
    const fromMs = toMs - intervalMs;
    for (const node of unreachable) {
      const current = outages.findLast((outage) => outage.node === node);
      if (current?.toMs === fromMs) current.toMs = toMs;
      else outages.push({ node, fromMs, toMs });
    }
  }
  return outages;
}
