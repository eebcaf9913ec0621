/**
 * Ends a copy with the entry that narrows the parent. Writes pause only for the last changed rows and that entry.
 *
 * Neither pause is needed for safety. The entry names the index that it must have, so it is refused if another one comes
 * between the state that the child has and itself.
 */
import { encodeCommand } from '../../core/kv/command.ts';
import type { Narrow } from '../../core/kv/commands/split.ts';
import type { ChildState } from './child-calls.ts';
import type { Copy } from './copy.ts';
import { AttemptFailed, type Parent } from './parent.ts';

/** Each pause ends after this long. The limit doubles after every failure, so that a slow cluster can split too. */
const pauseMsMin = 200;
const pauseMsMax = 1600;

/** Between distant nodes, a pause also gets the round trips of a commit and of two loads into the child. */
const pauseRoundTrips = 5;
/** The wait before it gets those of a transaction, or of a lease's cleanup in other partitions. */
const workRoundTrips = 12;

interface HandOverLimits {
  /** For the transactions and cleanups in progress. */
  readonly workMs: number;
  readonly pauseMs: number;
  readonly isLongest: boolean;
}

/** After a failure, writes run this many times as long as they were paused. */
const restFactor = 4;

const pollMs = 5;
const stalledPollMs = 200;

/** Resolves once the parent has applied the entry. */
export async function handOver(parent: Parent, copy: Copy): Promise<void> {
  for (let baseMs = pauseMsMin; ; baseMs = Math.min(pauseMsMax, 2 * baseMs)) {
    await copy.approach();
    const roundTripMs = parent.ports.farthestMs();
    const limits = {
      workMs: baseMs + workRoundTrips * roundTripMs,
      pauseMs: baseMs + pauseRoundTrips * roundTripMs,
      isLongest: baseMs === pauseMsMax,
    };
    if (await maybeNarrow(parent, copy, limits)) return;
    copy.meter.turnOff();
    await rest(parent, copy, limits);
    // The writes in flight may be what outlasted the pause. They drain during the approach.
    copy.meter.allow(0);
  }
}

/** Work that has outlasted a pause is probably stalled, and until it ends another pause would only delay clients. */
async function rest(parent: Parent, copy: Copy, { pauseMs, isLongest }: HandOverLimits): Promise<void> {
  const { split } = parent.leadership.replica;
  const { clock } = parent.ports;
  const stalled = new Set(split.unfinished(copy.child));
  const endsAt = clock.monotonicMs() + restFactor * pauseMs;
  const tooSlow = isLongest ? `the last writes were not copied within a pause of ${pauseMs} ms` : undefined;
  for (;;) {
    const awaited = split.unfinished(copy.child).find((work) => stalled.has(work));
    parent.status.setObstacle('step', awaited === undefined ? tooSlow : `waiting for ${awaited}`);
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
    pause = pauseWrites(parent, pauseMs, undefer);
    if (!(await pause.applied)) return false;
    parent.leadership.check();
    // This load also shows that the child has a leader, just before its range depends on it.
    let child = await copy.sendChanges();
    while (!copy.isCaughtUp && !pause.isOver()) child = await copy.sendChanges();
    // Safety: these checks, the choice of the index and the proposal are one synchronous step.
    if (!copy.isCaughtUp || replica.split.unfinished(copy.child).length > 0) return false;
    const body = encodeCommand({ type: 'split', ...narrowing(copy, child, replica.machineState().appliedIndex + 1) });
    const proposed = replica.split.proposeFirst(body, parent.deadline());
    pause.end();
    const outcome = await proposed;
    parent.leadership.check();
    // No load may follow an entry that is still in flight. The next attempt's `begin` comes after it in the log.
    if (outcome.type === 'unknown')
      throw new AttemptFailed('the entry that narrows the partition was not committed in time');
    return outcome.type === 'result' && outcome.result.type === 'split' && outcome.result.accepted;
  } finally {
    pause?.end();
    undefer();
  }
}

function narrowing({ attempt, loads, child }: Copy, state: ChildState, index: number): Narrow {
  const { partition, from, to } = child;
  const start = { incarnation: state.incarnation, index: state.index };
  const { keys, bytes } = state;
  return { step: 'narrow', attempt, loads, child: { partition, from, to, index, revision: 0, start }, keys, bytes };
}

interface Pause {
  /** Resolves with true once the whole log is applied, and with false if the pause ends first. */
  readonly applied: Promise<boolean>;
  readonly isOver: () => boolean;
  readonly end: () => void;
}

/** It ends by itself after `pauseMs`, and at once if a backup holds the writes. */
function pauseWrites({ leadership, ports }: Parent, pauseMs: number, onEnd: () => void): Pause {
  let settle: (isApplied: boolean) => void = () => undefined;
  const applied = new Promise<boolean>((resolve) => (settle = resolve));
  const resume = leadership.replica.writeHold.begin((held) => {
    held?.view.close();
    settle(held !== undefined);
  });
  let isOver = false;
  const end = (): void => {
    isOver = true;
    cancelTimer();
    resume?.();
    settle(false);
    onEnd();
  };
  const cancelTimer = ports.clock.after(resume === undefined ? 0 : pauseMs, end);
  return { applied, isOver: () => isOver, end };
}
