/** Admission control. Each attempt of a call waits for a locked key, for space in its flow, and for a connection. */
import { performance } from 'node:perf_hooks';
import { noFreeConnection, queuedTooLong, type Refusal } from './responses.ts';
import { leftMsOf, type Call, type CallState } from './call.ts';
import { Flows, type Flow } from './flows.ts';
import type { ConnectionLimiter } from '../http/connection-limiter.ts';
import type { NodeResponse, HttpFailure } from '../http/exchange.ts';
import { attemptMsMin } from './latency.ts';
import { changesState } from './outcome.ts';
import { StalledKeys } from './stalled-keys.ts';
import type { WaitLimits } from '../http/wait-queue.ts';

interface EndedHttpAttempt {
  readonly response: NodeResponse | HttpFailure;
  /** The response ends the call. */
  readonly isServed: boolean;
  readonly sentAtMs: number;
}

export class AdmissionControl {
  readonly #connections: ConnectionLimiter;
  readonly #flows: Flows;
  readonly #stalled = new StalledKeys();
  /** When each node last served a call. */
  readonly #servedAtMs = new Map<string, number>();
  #closed = false;

  constructor(connections: ConnectionLimiter) {
    this.#connections = connections;
    this.#flows = new Flows(connections.perNode);
  }

  flowOf({ target, call }: CallState): Flow {
    return this.#flows.of(target, call);
  }

  /** Takes a place in the flow and a connection, if both are free. The exchange gives the connection back. */
  maybeTake(flow: Flow, { target, call }: CallState): boolean {
    if (!flow.maybeEnter(call)) return false;
    if (this.#connections.maybeTake(target.node)) return true;
    flow.leave(call);
    return false;
  }

  /** Waits for both. Resolves to false, holding neither, on a timeout, on an abort, or if the store is closed. */
  async take(flow: Flow, state: CallState): Promise<boolean> {
    const { call, target } = state;
    const hasWaited = state.attempts + state.redirects > 0 || call.deadlineAtMs !== undefined;
    if (!flow.maybeEnter(call)) {
      const waitLimits = waitLimitsOf(state, () => flow.servedAtMs);
      if (!(await flow.wait(call, hasWaited, waitLimits))) return false;
      waitLimits.leftMs();
    }
    const waitLimits = waitLimitsOf(state, () => this.#servedAtMs.get(target.node) ?? -Infinity);
    const isTaken = !this.#closed && (await this.#connections.take(target.node, waitLimits));
    waitLimits.leftMs();
    if (!isTaken) flow.leave(call);
    return isTaken;
  }

  /** Releases the place in the flow and the connection without sending. */
  giveBack(flow: Flow, { target, call }: CallState): void {
    this.#connections.giveBack(target.node);
    flow.leave(call);
  }

  /** Adjusts the flow's window after an attempt, and releases the attempt's place in the flow. */
  end(flow: Flow, { target, call }: CallState, { response, isServed, sentAtMs }: EndedHttpAttempt): void {
    if (response.type === 'failure' ? response.timedOut : response.status === 429) flow.congested();
    if (response.type === 'answer' && isServed) {
      flow.served(call, { bytes: response.body.length, tookMs: performance.now() - sentAtMs });
      this.#servedAtMs.set(target.node, flow.servedAtMs);
    }
    flow.leave(call);
  }

  /**
   * Whether sending the call now would probably turn a failure that is `not_applied` into one that is `unknown`. A
   * retry ignores recent latencies, which may include the outage that it is waiting out.
   */
  isTooLate(flow: Flow, state: CallState): boolean {
    const { call, mayApply, last } = state;
    if (mayApply || !changesState(call)) return leftMsOf(state) <= 0;
    return leftMsOf(state) <= (last ? attemptMsMin(call.timeoutMs) : flow.latency.neededMs(call.timeoutMs));
  }

  /** Why a call was not sent in time. */
  refusal({ recentRefusal }: Flow, { target, call: { timeoutMs } }: CallState): Refusal {
    if (recentRefusal !== undefined) return recentRefusal;
    return this.#connections.isAnyFree(target.node)
      ? queuedTooLong(target.node, timeoutMs)
      : noFreeConnection(target.node, { perNode: this.#connections.perNode, timeoutMs });
  }

  /** Waits after a stalled transaction's lock has blocked the call. Resolves to true when it should try again. */
  waitForKey(state: CallState): Promise<boolean> {
    const { call } = state;
    call.onStall?.();
    return this.#stalled.wait(waitName(call), { leftMs: () => leftMsOf(state), signal: call.signal });
  }

  keyReleased({ call }: CallState): void {
    this.#stalled.released(waitName(call));
  }

  close(): void {
    this.#closed = true;
    this.#flows.close();
    this.#stalled.close();
  }
}

/** With the default timeout, the deadline is extended by the time waited until the queue last made progress. */
function waitLimitsOf(state: CallState, servedAtMs: () => number): WaitLimits {
  const { signal, defaultTimeout } = state.call;
  const [deadlineAtMs, beganAtMs] = [state.deadlineAtMs, performance.now()];
  const leftMs = (): number => {
    if (defaultTimeout === true) state.deadlineAtMs = deadlineAtMs + Math.max(0, servedAtMs() - beganAtMs);
    return leftMsOf(state);
  };
  return { leftMs, signal };
}

/** Calls with the same name probably wait for the same lock. A wrong guess only delays a call's next poll. */
function waitName({ key, path }: Call): string {
  return key === undefined ? path : Buffer.from(key).toString('latin1');
}
