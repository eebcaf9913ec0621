/**
 * Ends a copy with the entry that narrows the parent. Writes pause only for the last changed rows and that entry.
 *
 * Neither pause is needed for safety. The entry names the index that it must have, so it is refused if another one comes
 * between the state that the child has and itself.
 */
import { encodeCommand } from '../../core/kv/command.ts';
import type { Narrow } from '../../core/kv/commands/split-codec.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { ChildState } from './child-calls.ts';
import type { Copy } from './copy.ts';
import { AttemptFailed, type Parent } from './parent.ts';

/**
 * A pause gets this long, and the time of its commits. The limit doubles after every failure, so that a split ends even
 * if the last commits were no guide to the next ones.
 */
const pauseMsMin = 200;
const pauseMsMax = 60_000;
/** A failed pause of this length is reported. */
const longPauseMs = 1600;

/** The writes in flight and two loads into the child. Each may wait for a sync that has begun before it. */
const pauseCommits = 4;
/** Between distant nodes, the same in round trips. */
const pauseRoundTrips = 5;
/** The wait before the pause gets the time of a transaction, or of a lease's cleanup in other partitions. */
const workCommits = 6;
const workRoundTrips = 12;

interface HandOverLimits {
  /** For the transactions and cleanups in progress. */
  readonly workMs: number;
  readonly pauseMs: number;
}

/** After a failure, writes run this many times as long as they were held up. */
const restFactor = 4;

const pollMs = 5;
const stalledPollMs = 200;
const leaderPollMs = 100;

/** Resolves once the parent has applied the entry. */
export async function handOver(parent: Parent, copy: Copy): Promise<void> {
  for (let baseMs = pauseMsMin; ; baseMs = Math.min(pauseMsMax, 2 * baseMs)) {
    await copy.approach();
    const { clock, farthestMs } = parent.ports;
    const { commitMs } = parent.stepTime;
    const limitMs = (commits: number, roundTrips: number): number =>
      Math.round(Math.min(pauseMsMax, baseMs + Math.max(commits * commitMs, roundTrips * farthestMs())));
    const limits = { workMs: limitMs(workCommits, workRoundTrips), pauseMs: limitMs(pauseCommits, pauseRoundTrips) };
    const startedAt = clock.monotonicMs();
    if (await maybeNarrow(parent, copy, limits)) return;
    copy.meter.turnOff();
    await rest(parent, copy, Math.max(pauseMsMin, Math.min(limits.pauseMs, clock.monotonicMs() - startedAt)));
    // The writes in flight may be what outlasted the pause. They drain during the approach.
    copy.meter.allow(0);
  }
}

/** Work that has outlasted a pause is probably stalled, and until it ends another pause would only delay clients. */
async function rest(parent: Parent, copy: Copy, pauseMs: number): Promise<void> {
  const { split } = parent.leadership.replica;
  const { clock } = parent.ports;
  const stalled = new Set(split.unfinished(copy.child));
  const endsAt = clock.monotonicMs() + restFactor * pauseMs;
  const tooSlow =
    pauseMs >= longPauseMs ? `the last writes were not copied within a pause of ${Math.round(pauseMs)} ms` : undefined;
  for (;;) {
    const awaited = split.unfinished(copy.child).find((work) => stalled.has(work));
    parent.status.setBlockReason('step', awaited === undefined ? tooSlow : `waiting for ${awaited}`);
    if (awaited === undefined && clock.monotonicMs() >= endsAt) return;
    const pollsAt = clock.monotonicMs() + stalledPollMs;
    while (clock.monotonicMs() < pollsAt) await copy.idle();
  }
}

async function maybeNarrow(parent: Parent, copy: Copy, { workMs, pauseMs }: HandOverLimits): Promise<boolean> {
  const { replica } = parent.leadership;
  const { clock } = parent.ports;
  const undefer = replica.split.defer(copy.child);
  let pause: Pause | undefined;
  try {
    const endsAt = clock.monotonicMs() + workMs;
    while (replica.split.unfinished(copy.child).length > 0) {
      if (clock.monotonicMs() >= endsAt) return false;
      await parent.wait(pollMs);
    }
    pause = pauseWrites(parent, copy.child.partition, pauseMs, undefer);
    if (!(await pause.applied)) return false;
    parent.leadership.check();
    // This load also shows that the child has a leader, just before its range depends on it.
    let child = await copy.sendChanges();
    while (!copy.isCaughtUp && !pause.isOver()) child = await copy.sendChanges();
    // Safety: these checks, the choice of the index and the proposal are one synchronous step.
    if (!copy.isCaughtUp || replica.split.unfinished(copy.child).length > 0) return false;
    const body = encodeCommand({ type: 'split', ...narrowing(copy, child, replica.machineState().appliedIndex + 1) });
    // A timeout would cost the whole copy, and the end of the leadership ends this wait too.
    const proposed = replica.split.proposeFirst(body, clock.monotonicMs() + pauseMsMax);
    pause.end();
    const outcome = await proposed;
    parent.leadership.check();
    // No load may follow an entry that is still in flight. The next attempt's `begin` comes after it in the log.
    if (outcome.type === 'unknown')
      throw new AttemptFailed('the entry that narrows the partition was not committed in time');
    return outcome.type === 'done' && outcome.result.type === 'split' && outcome.result.accepted;
  } finally {
    pause?.end();
    undefer();
  }
}

function narrowing({ attempt, loads, child }: Copy, state: ChildState, index: number): Narrow {
  const { partition, from, to } = child;
  const start = { generation: state.incarnation, index: state.index };
  const { keys, bytes } = state;
  return { step: 'narrow', attempt, loads, child: { partition, from, to, index, revision: 0, start }, keys, bytes };
}

interface Pause {
  /** Resolves with true once the whole log is applied, and with false if the pause ends first. */
  readonly applied: Promise<boolean>;
  readonly isOver: () => boolean;
  readonly end: () => void;
}

/** It ends by itself after `pauseMs`, when the parent or the child loses its leader, and at once during a backup's hold. */
function pauseWrites({ leadership, ports }: Parent, child: PartitionId, pauseMs: number, onEnd: () => void): Pause {
  const { promise: applied, resolve: settle } = Promise.withResolvers<boolean>();
  const resume = leadership.replica.writeHold.begin((held) => settle(held !== undefined));
  let isOver = false;
  const end = (): void => {
    isOver = true;
    cancelTimer();
    resume?.();
    settle(false);
    onEnd();
  };
  const { clock, replicas } = ports;
  const endsAt = clock.monotonicMs() + (resume === undefined ? 0 : pauseMs);
  const childTerm = (): number | undefined => replicas.replica(child)?.leader()?.term;
  const termAtStart = childTerm();
  const poll = (): void => {
    const leftMs = endsAt - clock.monotonicMs();
    if (leftMs <= 0 || !leadership.replica.leads || childTerm() !== termAtStart) end();
    else cancelTimer = clock.after(Math.min(leftMs, leaderPollMs), poll);
  };
  let cancelTimer = clock.after(resume === undefined ? 0 : leaderPollMs, poll);
  return { applied, isOver: () => isOver, end };
}
