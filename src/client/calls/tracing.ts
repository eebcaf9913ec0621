/**
 * Publishes each call on diagnostics channels when it starts and ends. A message never holds a key, a value, a token or
 * an error message. Node's `TracingChannel` is not used, because it would publish results and errors.
 */
import { channel } from 'node:diagnostics_channel';
import { performance } from 'node:perf_hooks';
import { isPromise } from 'node:util/types';
import { FlotillaError } from '../flotilla-error.ts';
import { usableHeaders } from './trace-headers.ts';

/** A message on the diagnostics channel `flotilla:call:start`. */
export interface CallStart {
  readonly operation: string;
  /** Empty. The tracing headers that a subscriber adds, such as `traceparent`, are sent with the call's requests. */
  readonly headers: Record<string, string>;
}

/** A message on the diagnostics channel `flotilla:call`. */
export interface CallTrace {
  /** The method, such as `get`, `lock.release` or `cluster.addNode`. */
  readonly operation: string;
  /** The requests that carried the call, including redirects, retries, pages and requests shared with other calls. */
  readonly attempts: number;
  /** The URL to which the last of them was addressed. */
  readonly node: string | undefined;
  /** `ok`, the outcome of the call's `FlotillaError`, or `thrown` for any other exception. */
  readonly outcome: 'ok' | FlotillaError['outcome'] | 'thrown';
  /** The code of the call's `FlotillaError`. */
  readonly code: FlotillaError['code'] | undefined;
  /** On the clock of `performance.now`. */
  readonly startedAtMs: number;
  readonly durationMs: number;
}

type TracedMethod = (this: unknown, ...parameters: unknown[]) => unknown;

const starts = channel('flotilla:call:start');
const calls = channel('flotilla:call');
let current: Trace | undefined;

/** Travels with a call's limits to every place that sends a request for it. */
export class Trace {
  readonly headers: Readonly<Record<string, string>>;
  readonly #operation: string;
  readonly #startedAtMs = performance.now();
  #attempts = 0;
  #node: string | undefined;
  #hasEnded = false;

  /** Publishes the start. Headers are collected now, because a queued request is sent in another async context. */
  constructor(operation: string) {
    const start: CallStart = { operation, headers: {} };
    starts.publish(start);
    this.headers = usableHeaders(start.headers);
    this.#operation = operation;
  }

  countAttempt(node: string): void {
    this.#attempts += 1;
    this.#node = node;
  }

  /** Publishes the call, unless it has ended already. */
  end(outcome: CallTrace['outcome'], code?: CallTrace['code']): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    const [operation, attempts, node, startedAtMs] = [this.#operation, this.#attempts, this.#node, this.#startedAtMs];
    const durationMs = performance.now() - startedAtMs;
    calls.publish({ operation, attempts, node, outcome, code, startedAtMs, durationMs } satisfies CallTrace);
  }
}

/** The trace of the method that is running. It is available only until that method first awaits. */
export function currentTrace(): Trace | undefined {
  return current;
}

/** Binds a function that the running method calls later, so that the calls it makes are a part of that method's. */
export function inCurrentTrace<Bound extends (...parameters: never[]) => unknown>(run: Bound): Bound {
  const trace = current;
  return trace === undefined ? run : (((...parameters) => within(trace, () => run(...parameters))) as Bound);
}

/**
 * Traces all methods of a class but those in `untraced`. Each must return a promise or an async iterable. A method that
 * another one calls is a part of the outer call. Without a subscriber, the only cost is the test for one.
 */
export function traceMethods<Instance extends object>(
  { prototype }: { readonly prototype: Instance },
  prefix: string,
  untraced: readonly (keyof Instance)[] = [],
): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors<object>(prototype))) {
    if (typeof value !== 'function' || name === 'constructor' || untraced.includes(name as keyof Instance)) continue;
    const method = value as TracedMethod;
    const traced: TracedMethod = function (...parameters) {
      const hasSubscribers = calls.hasSubscribers || starts.hasSubscribers;
      if (!hasSubscribers || current !== undefined) return method.apply(this, parameters);
      return runTraced(new Trace(prefix + name), () => method.apply(this, parameters.map(outsideTrace)));
    };
    Object.defineProperty(prototype, name, { value: Object.defineProperty(traced, 'name', { value: name }) });
  }
}

/** The calls that an application's function makes are its own. */
function outsideTrace(parameter: unknown): unknown {
  if (typeof parameter !== 'function') return parameter;
  return (...parameters: unknown[]) => within(undefined, () => (parameter as TracedMethod)(...parameters));
}

function within<Result>(trace: Trace | undefined, run: () => Result): Result {
  const outer = current;
  current = trace;
  try {
    return run();
  } finally {
    current = outer;
  }
}

/** The message is published in a continuation of the caller's promise, and therefore in the caller's async context. */
function runTraced(trace: Trace, run: () => unknown): unknown {
  const succeed = <Result>(result: Result): Result => {
    trace.end('ok');
    return result;
  };
  const fail = (error: unknown): never => {
    if (error instanceof FlotillaError) trace.end(error.outcome, error.code);
    else trace.end('thrown');
    throw error;
  };
  try {
    const result = within(trace, run);
    if (isPromise(result)) return result.then(succeed, fail);
    const source = (result as AsyncIterable<unknown>)[Symbol.asyncIterator]();
    const iterator: AsyncIterableIterator<unknown> = {
      [Symbol.asyncIterator]: () => iterator,
      next: () => source.next().then((step) => (step.done === true ? succeed(step) : step), fail),
      return: () => Promise.resolve(source.return?.() ?? { done: true as const, value: undefined }).then(succeed, fail),
    };
    return iterator;
  } catch (error) {
    return fail(error);
  }
}
