/**
 * Counts the application's calls in flight, so that `close()` can wait for the writes, and `close({ drainMs })` for all.
 * Counting requests would not do, because that count reaches zero between two requests of one call. Libraries, such as
 * collections and queues, report their calls through a hook of the store.
 *
 * A closing store refuses new calls, or a busy application would keep it open until the deadline and then lose calls
 * after all. But a *compound* call, such as `withLock`, consists of further calls, which look like any others. The store
 * therefore accepts all calls until the compound ones that began before the wait have ended.
 */
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { FlotillaError } from '../flotilla-error.ts';
import { closedRefusal } from './responses.ts';

/**
 * How a closing store treats a method, if not as a simple read. `cleanup` is never refused. `wait` is not waited for,
 * because it may take for ever. `untracked` is left alone: it returns no promise, or counts itself.
 */
export type CallKind = 'write' | 'compound' | 'compoundWrite' | 'cleanup' | 'wait' | 'untracked';

type AsyncMethod = (this: object, ...parameters: unknown[]) => Promise<unknown>;

const owners = new WeakMap<object, OpenCalls>();

export class OpenCalls {
  readonly #draining = new AbortController();
  #calls = 0;
  /** Those of the calls that are compound and began before the store was told to close. */
  #compounds = 0;
  /** Those of the calls that write. A closing store also finishes the ones that it accepts during its wait. */
  #writes = 0;
  /** Set once the store is told to close. Ends its wait if no call that it waits for is left. */
  #maybeEndWait: (() => void) | undefined;
  #isDrained = false;

  /**
   * Aborts when the drain begins, which ends the application's watches, because a function may hold its lock for as
   * long as its watch runs. The watches that the store uses for itself continue.
   */
  get draining(): AbortSignal {
    return this.#draining.signal;
  }

  /** True from a plain `close()` on, if that has to wait for writes. */
  get isFinishingWrites(): boolean {
    return this.#maybeEndWait !== undefined && !this.#draining.signal.aborted;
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
    this.#maybeEndWait?.();
  }

  /** Like `begin`, for a write, which `endWrite` must follow. */
  beginWrite(): void {
    this.begin();
    this.#writes += 1;
  }

  endWrite(): void {
    this.#writes -= 1;
    this.end();
  }

  /** Begins a compound call, and returns the function to call once at its end. Throws `closed` if it is refused. */
  beginCompound(kind?: 'write'): () => void {
    this.begin();
    const compounds = this.#maybeEndWait === undefined ? 1 : 0;
    const writes = kind === 'write' ? 1 : 0;
    this.#compounds += compounds;
    this.#writes += writes;
    return () => {
      this.#compounds -= compounds;
      this.#writes -= writes;
      this.end();
    };
  }

  run(kind: CallKind | undefined, method: AsyncMethod, instance: object, parameters: unknown[]): Promise<unknown> {
    if (kind === 'compound' || kind === 'compoundWrite') {
      return this.#runCompound(kind === 'compound' ? undefined : 'write', () => method.apply(instance, parameters));
    }
    if (kind === 'write') return this.#runWrite(method, instance, parameters);
    if (kind !== 'cleanup' && this.#isRefusing) return Promise.reject(new FlotillaError(closedRefusal));
    const result = method.apply(instance, parameters);
    if (kind === 'wait') return result;
    this.#calls += 1;
    return result.then(this.#succeeded, this.#failed);
  }

  /** Resolves once no call is in flight, or after `ms`. Call either this or `maybeFinishWrites`, at most once. */
  async drain(ms: number): Promise<void> {
    const waiting = this.#waitUntil(() => this.#calls === 0 || ms === 0, ms);
    this.#draining.abort();
    await waiting;
    this.#isDrained = true;
  }

  /** Resolves once no write is in flight, or after `ms`. Undefined if that is already so. */
  maybeFinishWrites(ms: number): Promise<void> | undefined {
    return this.#writes === 0 ? undefined : this.#waitUntil(() => this.#writes === 0, ms);
  }

  #waitUntil(isDone: () => boolean, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#maybeEndWait = () => {
        if (!isDone()) return;
        clearTimeout(timer);
        resolve();
      };
      this.#maybeEndWait();
    });
  }

  get #isRefusing(): boolean {
    return this.#maybeEndWait !== undefined && (this.#compounds === 0 || this.#isDrained);
  }

  async #runWrite(method: AsyncMethod, instance: object, parameters: unknown[]): Promise<unknown> {
    this.beginWrite();
    try {
      return await method.apply(instance, parameters);
    } finally {
      this.endWrite();
    }
  }

  async #runCompound(kind: 'write' | undefined, start: () => Promise<unknown>): Promise<unknown> {
    const end = this.beginCompound(kind);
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

/** For `trackMethods`: the methods of these names are simple writes. */
export function writes<Name extends string>(...names: Name[]): Record<Name, 'write'> {
  return Object.fromEntries(names.map((name) => [name, 'write'])) as Record<Name, 'write'>;
}

/** Tracks the methods of a class. Unless `kinds` has it as `untracked`, each must return a promise. */
export function trackMethods<Instance extends object>(
  { prototype }: { readonly prototype: Instance },
  kinds: Partial<Record<keyof Instance, CallKind>> = {},
): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors<object>(prototype))) {
    const kind = kinds[name as keyof Instance];
    if (typeof value !== 'function' || name === 'constructor' || kind === 'untracked') continue;
    const method = value as AsyncMethod;
    const tracked: AsyncMethod = function (...parameters) {
      return owners.get(this)?.run(kind, method, this, parameters) ?? method.apply(this, parameters);
    };
    Object.defineProperty(prototype, name, { value: Object.defineProperty(tracked, 'name', { value: name }) });
  }
}
