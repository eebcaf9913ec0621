/** Makes each attempt of a call wait for its turn: for a locked key, for room in its flow, and for a connection. */
import { performance } from 'node:perf_hooks';
import { noFreeConnection, queuedTooLong, type Refusal } from '../calls/answers.ts';
import { leftMsOf, type Call, type Journey } from '../calls/call.ts';
import { Flows, type Flow } from './flows.ts';
import type { FreeConnections } from './free-connections.ts';
import type { HttpAnswer, HttpFailure } from '../http/http-exchange.ts';
import { attemptMsMin } from './latency.ts';
import { changesState } from '../calls/outcome.ts';
import { StalledKeys } from './stalled-keys.ts';
import type { Patience } from './wait-queue.ts';

interface EndedAttempt {
  readonly answer: HttpAnswer | HttpFailure;
  /** The response ends the call. */
  readonly isServed: boolean;
  readonly sentAtMs: number;
}

export class Turns {
  readonly #connections: FreeConnections;
  readonly #flows: Flows;
  readonly #stalled = new StalledKeys();
  /** When each node last served a call. */
  readonly #servedAtMs = new Map<string, number>();
  #closed = false;

  constructor(connections: FreeConnections) {
    this.#connections = connections;
    this.#flows = new Flows(connections.perNode);
  }

  flowOf({ target, call }: Journey): Flow {
    return this.#flows.of(target, call);
  }

  /** Takes a place in the flow and a connection, if both are free. The exchange gives the connection back. */
  maybeTake(flow: Flow, { target, call }: Journey): boolean {
    if (!flow.maybeEnter(call)) return false;
    if (this.#connections.maybeTake(target.node)) return true;
    flow.leave(call);
    return false;
  }

  /** Waits for both. Resolves to false, holding neither, if the call's time is up, it is aborted or the store closed. */
  async take(flow: Flow, journey: Journey): Promise<boolean> {
    const { call, target } = journey;
    const hasWaited = journey.attempts + journey.redirects > 0 || call.deadlineAtMs !== undefined;
    if (!flow.maybeEnter(call)) {
      const patience = patienceOf(journey, () => flow.servedAtMs);
      if (!(await flow.wait(call, hasWaited, patience))) return false;
      patience.leftMs();
    }
    const patience = patienceOf(journey, () => this.#servedAtMs.get(target.node) ?? -Infinity);
    const isTaken = !this.#closed && (await this.#connections.take(target.node, patience));
    patience.leftMs();
    if (!isTaken) flow.leave(call);
    return isTaken;
  }

  /** Gives up a turn without sending. */
  giveBack(flow: Flow, { target, call }: Journey): void {
    this.#connections.giveBack(target.node);
    flow.leave(call);
  }

  /** The attempt has ended. */
  end(flow: Flow, { target, call }: Journey, { answer, isServed, sentAtMs }: EndedAttempt): void {
    if (answer.type === 'failure' ? answer.timedOut : answer.status === 429) flow.congested();
    if (answer.type === 'answer' && isServed) {
      flow.served(call, { bytes: answer.body.length, tookMs: performance.now() - sentAtMs });
      this.#servedAtMs.set(target.node, flow.servedAtMs);
    }
    flow.leave(call);
  }

  /**
   * Whether sending the call now would probably turn a failure that is `not_applied` into one that is `unknown`. A retry
   * does not go by recent latencies, which may include the outage that it is waiting out.
   */
  isTooLate(flow: Flow, journey: Journey): boolean {
    const { call, mayApply, last } = journey;
    if (mayApply || !changesState(call)) return leftMsOf(journey) <= 0;
    return leftMsOf(journey) <= (last ? attemptMsMin(call.timeoutMs) : flow.latency.neededMs(call.timeoutMs));
  }

  /** Why a call was not sent in time. */
  refusal({ obstacle }: Flow, { target, call: { timeoutMs } }: Journey): Refusal {
    if (obstacle !== undefined) return obstacle;
    return this.#connections.isAnyFree(target.node)
      ? queuedTooLong(target.node, timeoutMs)
      : noFreeConnection(target.node, { perNode: this.#connections.perNode, timeoutMs });
  }

  /** For a call that met a stalled transaction's lock. Resolves to true when it should try again. */
  waitForKey(journey: Journey): Promise<boolean> {
    const { call } = journey;
    call.onStall?.();
    return this.#stalled.wait(waitName(call), { leftMs: () => leftMsOf(journey), signal: call.signal });
  }

  keyReleased({ call }: Journey): void {
    this.#stalled.released(waitName(call));
  }

  close(): void {
    this.#closed = true;
    this.#flows.close();
    this.#stalled.close();
  }
}

/** With the default timeout, the wait does not count up to the last moment at which the queue made progress. */
function patienceOf(journey: Journey, servedAtMs: () => number): Patience {
  const { signal, defaultTimeout } = journey.call;
  const [deadlineAtMs, beganAtMs] = [journey.deadlineAtMs, performance.now()];
  const leftMs = (): number => {
    if (defaultTimeout === true) journey.deadlineAtMs = deadlineAtMs + Math.max(0, servedAtMs() - beganAtMs);
    return leftMsOf(journey);
  };
  return { leftMs, signal };
}

/** Calls with the same name probably wait for the same lock. A wrong guess only delays a call's next poll. */
function waitName({ key, path }: Call): string {
  return key === undefined ? path : Buffer.from(key).toString('latin1');
}
