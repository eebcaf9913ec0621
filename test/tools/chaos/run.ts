/** A chaos run injects one fault at a time into a cluster under recorded load, and then checks the history. */
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { errorMessage } from '../../../src/base/errors.ts';
import { checkHistory } from '../history/check.ts';
import { describeViolation } from '../history/describe.ts';
import { Random } from '../simulator/random.ts';
import { faultKinds, faults, needsDisks, type FaultKind } from './faults.ts';
import { longestGaps, type Gap, type Gaps } from './gaps.ts';
import { startLoad, type Load } from './load.ts';
import { differences } from './replicas.ts';
import { Rig, type RigOptions } from './rig.ts';
import { ChaosSplits } from './splits.ts';
import { noTotals, sum, type KindTotal, type Totals } from './totals.ts';
import { TransactionLoad } from './transactions.ts';
import { operationsOf } from './versions.ts';
import { pathCount } from './paths.ts';

export interface RunOptions extends RigOptions {
  readonly seed: number;
  readonly seconds: number;
  /** The rate of writes, and also of reads. */
  readonly perSecond: number;
  readonly kinds: readonly FaultKind[];
  /** Starts a split before each fault, and cancels every second one. */
  readonly splits?: boolean;
  /** The run continues beyond `seconds` until it has this many kinds of fault and this many writes. */
  readonly atLeast?: { readonly kinds: number; readonly writes: number };
  readonly say: (line: string) => void;
}

export interface RunResult {
  readonly totals: Totals;
  /** Describes the violations that were found. */
  readonly broken: readonly string[];
}

/** Faults follow each other within seconds, so leaders must gather again much sooner than by default. */
export const leadersTogether = {
  placement: { leaders: 'together', evenLeadersAfterMs: 200, idleStepMs: 100 },
} as const;

const requestTimeoutMs = 1500;
/** Long enough that one fault adds little to the write gap of the next. */
const pauseMs = 300;
/** Every partition must accept a write within this time after a fault ends. */
const recoversWithinMs = 30_000;
/** Limits the check of one history to a few hundred MB of memory and about a minute. */
const stepsMax = 10_000_000;

function possibleKinds(rig: Rig): readonly FaultKind[] {
  return typeof rig.disks === 'string' ? faultKinds.filter((kind) => !needsDisks.has(kind)) : faultKinds;
}

/** Rejects, with the nodes' last log lines, if the cluster does not recover or a node fails without a fault. */
export async function run(options: RunOptions): Promise<RunResult> {
  const { seed, perSecond, say } = options;
  const rig = await Rig.start(options);
  const startedAt = performance.now();
  try {
    const { cluster } = rig;
    const load = await startLoad({
      cluster,
      writersPerPartition: pathCount(rig.nodes.length),
      writesPerSecond: perSecond,
      readsPerSecond: perSecond,
      timeoutMs: requestTimeoutMs,
      random: new Random(seed, 'load').next,
    });
    const transactions = new TransactionLoad({ cluster, random: new Random(seed, 'transactions') });
    // Also on failure: a running load would keep the process alive.
    const kinds = await Promise.race([injectAll(rig, load, options), rig.unexpectedQuarantine()]).finally(() =>
      Promise.all([load.stop(), transactions.stop()]),
    );
    const history = await load.readBack();
    const { counts } = transactions.clients;
    say(
      `checking ${history.writes.length} writes, ${history.reads.length} reads and ${counts.transactions} transactions` +
        `, plus ${transactions.ranges.counts.commits} with ranges`,
    );
    const anomalies = await transactions.check();
    const differing = await differences(cluster, load.keys());
    const verdict = checkHistory(operationsOf(history), { stepsMax });
    const lines = verdict.type === 'violation' ? describeViolation(verdict) : [];
    const broken = [
      ...lines,
      ...anomalies,
      ...load.unexpected,
      ...differing.map((line) => `replicas differ for key ${line}`),
    ];
    if (verdict.type === 'undecided') broken.push(`the history of ${verdict.keys.join(', ')} could not be checked`);
    const totals: Totals = {
      ...noTotals,
      runs: 1,
      seconds: (performance.now() - startedAt) / 1000,
      writes: history.writes.length,
      reads: history.reads.length,
      unknown: history.writes.filter(({ outcome }) => outcome === 'unknown').length,
      ...counts,
      histories: 1,
      illegal: verdict.type === 'violation' || load.unexpected.length + anomalies.length > 0 ? 1 : 0,
      undecided: verdict.type === 'undecided' ? 1 : 0,
      comparisons: 1,
      differing: differing.length > 0 ? 1 : 0,
      kinds,
    };
    return { totals, broken };
  } catch (error) {
    throw new Error(`${errorMessage(error)}\n${lastLogLines(rig)}`, { cause: error });
  } finally {
    await rig.close();
  }
}

/** Injects faults in an order that the seed determines. Returns the totals of each kind. */
async function injectAll(rig: Rig, load: Load, options: RunOptions): Promise<Totals['kinds']> {
  const { seed, seconds, partitions, say, atLeast = { kinds: 1, writes: 0 } } = options;
  const random = new Random(seed, 'chaos');
  const splits = options.splits === true ? new ChaosSplits(rig.cluster, random) : undefined;
  const startedAt = performance.now();
  const kinds: Record<string, KindTotal> = {};
  const isEnough = (): boolean =>
    performance.now() - startedAt >= seconds * 1000 &&
    Object.keys(kinds).length >= atLeast.kinds &&
    load.writes.length >= atLeast.writes;
  await untilRecovered(load, partitions);
  const possible = possibleKinds(rig).filter((kind) => options.kinds.includes(kind));
  const skipped = options.kinds.filter((kind) => !possible.includes(kind));
  if (typeof rig.disks === 'string' && skipped.length > 0) say(`skipping ${skipped.join(', ')}: ${rig.disks}`);
  for (let bag: FaultKind[] = []; !isEnough();) {
    if (bag.length === 0) bag = random.shuffle(possible);
    const kind = bag.pop();
    if (kind === undefined) throw new Error(`cannot inject ${options.kinds.join(', ')} on this machine`);
    await splits?.start(load.keys());
    const gaps = await inject(rig, load, kind, { random, partitions, say });
    kinds[kind] = sum(kinds[kind], {
      count: 1,
      gapsMs: [gaps.during.ms],
      longestGapMs: gaps.during.ms,
      afterMs: [gaps.after.ms],
      longestAfterMs: gaps.after.ms,
    });
    await delay(pauseMs);
  }
  if (splits !== undefined) {
    const count = await splits.finish();
    say(`split ${partitions} partitions into ${count}, and cancelled ${splits.cancelled.size} splits`);
  }
  return kinds;
}

/** Returns the longest write gaps between the start of the fault and the cluster's recovery. */
async function inject(
  rig: Rig,
  load: Load,
  kind: FaultKind,
  {
    random,
    partitions,
    say,
  }: { readonly random: Random; readonly partitions: number; readonly say: RunOptions['say'] },
): Promise<Gaps> {
  const fault = await faults[kind](rig, random);
  const from = performance.now();
  await fault.begin();
  await delay(fault.lastsMs);
  const ends = performance.now();
  await fault.end();
  await untilRecovered(load, partitions);
  const to = performance.now();
  const gaps = longestGaps(load.writes, partitions, { from, ends, to });
  const describeGap = ({ ms, partition, from: since }: Gap): string =>
    `${Math.round(ms)} ms (partition ${partition}, starting at ${Math.round(since - from)} ms)`;
  const [lasted, total] = [ends - from, to - from].map((ms) => (ms / 1000).toFixed(1));
  say(`${kind} (${fault.description}) for ${lasted} s: longest write gap ${describeGap(gaps.during)}`);
  say(`  after the fault: ${describeGap(gaps.after)}; recovered after ${total} s`);
  for (const node of rig.nodes) {
    if (node.state !== 'running') throw new Error(`${node.nodeId} is ${node.state} but should be running`);
  }
  return gaps;
}

/** Resolves when every partition has acknowledged a write that began after this call. */
async function untilRecovered(load: Load, partitions: number): Promise<void> {
  const since = performance.now();
  const waiting = new Set(Array.from({ length: partitions }, (_, index) => index + 1));
  for (let seen = load.writes.length; waiting.size > 0; await delay(20)) {
    for (; seen < load.writes.length; seen += 1) {
      const write = load.writes[seen];
      if (write !== undefined && write.outcome === 'acknowledged' && write.startedAt >= since)
        waiting.delete(write.partition);
    }
    if (waiting.size > 0 && performance.now() - since > recoversWithinMs) {
      const which = [...waiting].join(', ');
      throw new Error(`partitions ${which} accepted no write for ${recoversWithinMs} ms with no fault active`);
    }
  }
}

function lastLogLines(rig: Rig): string {
  return rig.nodes
    .map((node) => `${node.nodeId} (${node.state}): ${node.stderr().trimEnd().split('\n').slice(-3).join('\n  ')}`)
    .join('\n');
}
