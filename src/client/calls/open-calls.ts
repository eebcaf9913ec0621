/**
 * Counts the application's calls in flight, so that `close({ drainMs })` can wait for them.
 *
 * A draining store refuses new calls, or a busy application would keep it open until the deadline and then lose calls
 * after all. But a *compound* call, such as `withLock`, consists of further calls, which look like any others. The store
 * therefore accepts all calls until the compound ones that began before the drain have ended.
 */
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { FlotillaError } from '../flotilla-error.ts';
import { closedRefusal } from './responses.ts';

/**
 * How a drain treats a method, if not as a simple call. `cleanup` is never refused. `wait` is not waited for, because it
 * may take for ever. `untracked` is left alone: it returns no promise, or counts itself.
 */
export type CallKind = 'compound' | 'cleanup' | 'wait' | 'untracked';

type Method = (this: object, ...parameters: unknown[]) => Promise<unknown>;

const owners = new WeakMap<object, OpenCalls>();

export class OpenCalls {
  readonly #draining = new AbortController();
  #calls = 0;
  /** Those of the calls that are compound and began before the drain. */
  #compounds = 0;
  /** Set from the start of the drain. */
  #onIdle: (() => void) | undefined;
  #isOver = false;

  /** Aborts when the drain begins, which ends the application's watches. */
  get draining(): AbortSignal {
    return this.#draining.signal;
  }

  /** The methods of `instance` that `trackMethods` has wrapped are counted here. */
  adopt(instance: object): void {
    owners.set(instance, this);
  }

  /** Begins a simple call, which `end` must follow. Throws `closed` if it is refused. */
  begin(): void {
    if (this.#isRefusing) throw new FlotillaError(closedRefusal);
    this.#calls += 1;
  }

  end(): void {
    this.#calls -= 1;
    if (this.#calls === 0) this.#onIdle?.();
  }

  /** Begins a compound call, and returns the function to call once at its end. Throws `closed` if it is refused. */
  beginCompound(): () => void {
    this.begin();
    const weight = this.#onIdle === undefined ? 1 : 0;
    this.#compounds += weight;
    return () => {
      this.#compounds -= weight;
      this.end();
    };
  }

  run(kind: CallKind | undefined, method: Method, instance: object, parameters: unknown[]): Promise<unknown> {
    if (kind === 'compound') return this.#runCompound(() => method.apply(instance, parameters));
    if (kind !== 'cleanup' && this.#isRefusing) return Promise.reject(new FlotillaError(closedRefusal));
    const result = method.apply(instance, parameters);
    if (kind === 'wait') return result;
    this.#calls += 1;
    return result.then(this.#succeeded, this.#failed);
  }

  /** Resolves once no call is in flight, or after `ms`. Call it at most once. */
  drain(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#isOver = true;
        resolve();
      };
      const timer = setTimeout(end, ms);
      this.#onIdle = end;
      this.#draining.abort();
      if (this.#calls === 0) end();
    });
  }

  get #isRefusing(): boolean {
    return this.#onIdle !== undefined && (this.#compounds === 0 || this.#isOver);
  }

  async #runCompound(start: () => Promise<unknown>): Promise<unknown> {
    const end = this.beginCompound();
    try {
      return await start();
    } finally {
      end();
    }
  }

  readonly #succeeded = (result: unknown): unknown => {
    this.end();
    return result;
  };

  readonly #failed = (error: unknown): never => {
    this.end();
    throw error;
  };
}

/** Tracks the methods of a class. Unless `kinds` has it as `untracked`, each must return a promise. */
export function trackMethods<Instance extends object>(
  { prototype }: { readonly prototype: Instance },
  kinds: Partial<Record<keyof Instance, CallKind>> = {},
): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors<object>(prototype))) {
    const kind = kinds[name as keyof Instance];
    if (typeof value !== 'function' || name === 'constructor' || kind === 'untracked') continue;
    const method = value as Method;
    const tracked: Method = function (...parameters) {
      return owners.get(this)?.run(kind, method, this, parameters) ?? method.apply(this, parameters);
    };
    Object.defineProperty(prototype, name, { value: Object.defineProperty(tracked, 'name', { value: name }) });
  }
}
