/**
 * Keeps a recent minimum round trip for each node, and says which nodes are near. It only chooses whom to ask,
 * and when.
 *
 * A node responds to a probe without asking a peer, so only probes set or raise a round trip. The time of any other
 * response is an upper bound and can only lower it, which tells a busy node from a distant one at no cost.
 */
import { isNearer, RoundTrip } from '../../base/round-trips.ts';
import { clientLimits } from '../limits.ts';

/** The first samples may be slow because a process has just started, or is briefly busy. */
const samplesToSettle = 4;
/** The round trip is the shortest of this many recent samples, because load only ever adds time. */
const samplesMax = 16;
/** Distance delays every probe alike, so several come within this factor of the minimum. Load scatters them. */
const agreementFactor = 1.1;
/** For round trips of a few milliseconds, where ordinary jitter exceeds that factor. */
const looseAgreementFactor = 1.5;
/** A node that is cut off may take this long to notice, and reports that it is ready until then. */
const distrustMsMin = 5000;
/** The pauses between the probes of one node. They grow, so that one busy moment does not spoil every sample. */
const firstPausesMs = [0, 20, 80, 200, 500, 1000, 2000];
const steadyPauseMsMin = 5000;
/** In a large cluster, the steady pause grows so that the client sends one probe in this time. */
const steadyPauseMsPerNode = 1000;

class Distance {
  readonly roundTrip = new RoundTrip();
  /** The times of the latest probes. */
  readonly samplesMs: number[] = [];
  /** Counts failed probes too, and starts again when the node becomes suspect. */
  probes = 0;
  nextProbeAtMs = 0;
  /** Since when every response has taken clearly longer than the round trip. */
  slowSinceMs: number | undefined;
  /** The node may be cut off from the majority. */
  isSuspect = false;
}

export class Distances {
  readonly #nowMs: () => number;
  readonly #byNode = new Map<string, Distance>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** The nodes that are about as near as the nearest, in their given order. All of them if none is measured. */
  nearest(nodes: string[]): string[] {
    return this.#withoutFarther(nodes, (leastMs, node) => this.#isFartherThan(leastMs, node));
  }

  /** Like `nearest`, but keeps the nodes that are only a little farther, which may be an effect of load. */
  nearby(nodes: string[]): string[] {
    return this.#withoutFarther(nodes, (leastMs, node) => isMuchNearer(leastMs, this.msTo(node)));
  }

  /** Whether `node` is so much nearer than `leader` that the extra hop through it costs little. */
  isShortcut(node: string, leader: string): boolean {
    return (
      isMuchNearer(this.msTo(node), this.msTo(leader)) &&
      !this.isSuspect(node) &&
      this.#probesAgree(leader, agreementFactor)
    );
  }

  /** Whether, after several probes, another node could be much nearer. */
  isFar(node: string): boolean {
    return isMuchNearer(0, this.msTo(node)) && this.isSettled(node);
  }

  /** Whether the network, and not load, makes the round trip to `node` longer than `ms`. A near node never counts. */
  isBeyond(node: string, ms: number): boolean {
    const roundTripMs = this.msTo(node) ?? 0;
    return roundTripMs > ms && isNearer(0, roundTripMs) && this.#probesAgree(node, looseAgreementFactor);
  }

  /** Whether the node has enough samples for a small difference to count. */
  isSettled(node: string): boolean {
    return (this.#byNode.get(node)?.samplesMs.length ?? 0) >= samplesToSettle;
  }

  msTo(node: string): number | undefined {
    return this.#byNode.get(node)?.roundTrip.ms;
  }

  add(node: string): void {
    this.#byNode.set(node, new Distance());
  }

  delete(node: string): void {
    this.#byNode.delete(node);
  }

  /** `ms` is undefined if no node responded. */
  probed(node: string, ms: number | undefined): void {
    const distance = this.#byNode.get(node);
    if (distance === undefined) return;
    // Each watch starts with an identity check, and a burst of those must not displace the samples of calmer times.
    const isEarly = this.#nowMs() < distance.nextProbeAtMs && distance.samplesMs.length > 0;
    if (isEarly) return ms === undefined ? undefined : this.responded(node, ms);
    distance.nextProbeAtMs = this.#nowMs() + (firstPausesMs[distance.probes] ?? this.#steadyPauseMs());
    distance.probes += 1;
    distance.slowSinceMs = undefined;
    if (ms === undefined) return;
    if (distance.samplesMs.push(ms) > samplesMax) distance.samplesMs.shift();
    distance.roundTrip.add(ms);
  }

  /** `ms` may include the node's work, and its wait for other nodes. */
  responded(node: string, ms: number): void {
    const distance = this.#byNode.get(node);
    if (distance?.roundTrip.ms === undefined) return;
    if (ms < distance.roundTrip.ms) distance.roundTrip.add(ms);
    if (isNearer(distance.roundTrip.ms, ms)) distance.slowSinceMs ??= this.#nowMs();
    else distance.slowSinceMs = undefined;
  }

  /**
   * `node` could not serve a call. Its whole zone may be cut off, and a call has no time to try every node there. The
   * nodes at its distance therefore give way to farther ones, if there are any, until each reports that it is ready.
   */
  suspect(node: string): void {
    const ms = this.msTo(node);
    if (![...this.#byNode.keys()].some((other) => this.#isFartherThan(ms, other))) return;
    for (const [other, distance] of this.#byNode) {
      const isElsewhere = this.#isFartherThan(ms, other) || this.#isFartherThan(distance.roundTrip.ms, node);
      if (!isElsewhere) this.#distrust(distance, other === node ? this.#nowMs() + distrustMsMin : 0);
    }
  }

  /** `node` gives way to all others, at any distance, until it reports that it is ready. */
  suspectAlone(node: string): void {
    const distance = this.#byNode.get(node);
    if (distance !== undefined && this.#byNode.size > 1) this.#distrust(distance, this.#nowMs() + distrustMsMin);
  }

  isSuspect(node: string): boolean {
    return this.#byNode.get(node)?.isSuspect === true;
  }

  trust(node: string): void {
    const distance = this.#byNode.get(node);
    if (distance !== undefined) distance.isSuspect = false;
  }

  /**
   * The nodes for which a probe could change a choice, starting with those that have waited longest. Probes add load,
   * so a near node is probed again only after all its responses have been slow for the steady pause.
   */
  toProbe(): string[] {
    const nowMs = this.#nowMs();
    const isWanted = ({ roundTrip: { ms }, isSuspect, slowSinceMs = nowMs }: Distance): boolean =>
      ms === undefined || isSuspect || isNearer(0, ms) || nowMs - slowSinceMs >= this.#steadyPauseMs();
    return [...this.#byNode]
      .filter(([, distance]) => nowMs >= distance.nextProbeAtMs && isWanted(distance))
      .sort(([, one], [, other]) => one.nextProbeAtMs - other.nextProbeAtMs)
      .map(([node]) => node);
  }

  #distrust(distance: Distance, nextProbeAtMs: number): void {
    if (distance.isSuspect) return;
    distance.isSuspect = true;
    distance.probes = 0;
    distance.nextProbeAtMs = nextProbeAtMs;
  }

  #withoutFarther(nodes: string[], isFarther: (leastMs: number, node: string) => boolean): string[] {
    const trusted = narrow(nodes, (node) => !this.isSuspect(node));
    const leastMs = Math.min(...trusted.map((node) => this.msTo(node) ?? Infinity));
    return narrow(trusted, (node) => this.msTo(node) !== undefined && !isFarther(leastMs, node));
  }

  #probesAgree(node: string, factor: number): boolean {
    const limitMs = factor * (this.msTo(node) ?? 0);
    const samplesMs = this.#byNode.get(node)?.samplesMs ?? [];
    return samplesMs.filter((ms) => ms <= limitMs).length >= samplesToSettle;
  }

  #isFartherThan(ms: number | undefined, node: string): boolean {
    return this.isSettled(node) ? isNearer(ms, this.msTo(node)) : isMuchNearer(ms, this.msTo(node));
  }

  #steadyPauseMs(): number {
    return Math.max(steadyPauseMsMin, this.#byNode.size * steadyPauseMsPerNode);
  }
}

/** Like `isNearer`, with a margin that load alone rarely explains. */
export function isMuchNearer(oneMs: number | undefined, otherMs: number | undefined): boolean {
  return oneMs !== undefined && otherMs !== undefined && 2 * oneMs + clientLimits.farMs < otherMs;
}

/** The URLs that pass the test, or all if none does. */
export function narrow(urls: string[], test: (url: string) => boolean): string[] {
  const passed = urls.filter(test);
  return passed.length > 0 ? passed : urls;
}
