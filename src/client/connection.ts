/** The state that a store shares with its namespaces: connections, watches, leases and the default timeout. */
import { errorMessage } from '../base/errors.ts';
import { AuthCalls } from './admin/auth.ts';
import { Backups } from './admin/backup.ts';
import { Caller, type CallerOptions, type CallLimits } from './calls/caller.ts';
import { ClusterCalls } from './admin/cluster.ts';
import type { LeaseConnection } from './leases/connection.ts';
import { IdleLocks } from './leases/idle-locks.ts';
import { LeaseKeeper } from './leases/keeper.ts';
import type { LeaseState } from './leases/lease-state.ts';
import { LeaseRevocations } from './leases/revocations.ts';
import { SharedKeepAlives } from './leases/shared-renewals.ts';
import { SpareLeases } from './leases/spare-leases.ts';
import { WaitingLines } from './leases/waiting-lines.ts';
import { leaseLimits } from './leases/limits.ts';
import { clientLimits } from './limits.ts';
import { Operations, type WriteSettings } from './batching/operations.ts';
import type { BatchOptions, CallOptions } from './options.ts';
import { NestedCalls } from './transactions/nested-calls.ts';
import { WatchPlacement } from './watch/placement.ts';
import { Watches } from './watch/watches.ts';
import { currentTrace } from './calls/tracing.ts';

export interface StoreOptions extends CallerOptions {
  /** Undefined selects the default. */
  readonly timeoutMs: number | undefined;
  readonly autoBatch?: boolean | undefined;
}

export class Connection implements LeaseConnection {
  readonly caller: Caller;
  readonly operations: Operations;
  readonly watches: Watches;
  readonly backups: Backups;
  readonly cluster: ClusterCalls;
  readonly auth: AuthCalls;
  readonly keeper: LeaseKeeper;
  readonly renewals: LeaseConnection['renewals'];
  readonly revocations: LeaseRevocations;
  readonly spareLeases = new SpareLeases((lease) => this.#discardSpare(lease));
  readonly waitingLines = new WaitingLines();
  readonly idleLocks = new IdleLocks((prefix, signal) =>
    this.watches.begin({ prefix, signal, initial: true, bookmarks: true }, this.limits({})),
  );
  readonly nestedCalls = new NestedCalls();
  readonly #timeoutMs: number | undefined;
  #closing = Promise.resolve();
  #draining: Promise<void> | undefined;

  constructor(options: StoreOptions) {
    const caller = new Caller(options);
    this.caller = caller;
    this.operations = new Operations(caller, options.autoBatch ?? true);
    const learnNodes = (node: string): void => caller.learnNodes(node);
    const hasCandidateOrProbe = (except: ReadonlySet<string>): boolean => caller.routing.hasCandidateOrProbe(except);
    const { nodes, pin } = caller;
    const streams = { nodes, pin, failFast: options.failFast, learnNodes, hasCandidateOrProbe };
    this.watches = new Watches({ ...streams, placement: new WatchPlacement(caller.routing, nodes) });
    this.backups = new Backups(streams, caller.openCalls);
    this.cluster = new ClusterCalls(caller, (own) => this.limits(own));
    this.auth = new AuthCalls(caller, (own) => this.limits(own));
    caller.openCalls.adopt(this.cluster);
    caller.openCalls.adopt(this.auth);
    this.keeper = new LeaseKeeper(caller);
    this.revocations = new LeaseRevocations(this.keeper);
    this.renewals = options.autoBatch === false ? this.keeper : new SharedKeepAlives(caller, this.keeper);
    this.#timeoutMs = options.timeoutMs;
  }

  limits({ timeoutMs = this.#timeoutMs, signal }: CallOptions): CallLimits {
    const defaultTimeout = timeoutMs === undefined;
    // JavaScript callers may pass a null signal.
    return {
      timeoutMs: timeoutMs ?? clientLimits.timeoutMsDefault,
      defaultTimeout,
      signal: signal ?? undefined,
      trace: currentTrace(),
    };
  }

  writing(options: BatchOptions): WriteSettings {
    const { timeoutMs, defaultTimeout = false, signal, trace } = this.limits(options);
    return { timeoutMs, defaultTimeout, signal, trace, idempotencyKey: options.idempotencyKey };
  }

  /** Like `close`, but with `drainMs` it first waits for the calls in flight. Later calls do not cut that wait short. */
  closeAfter(drainMs: number | undefined): Promise<void> {
    if (drainMs !== undefined && !this.keeper.isClosed) {
      this.#draining ??= this.caller.openCalls.drain(drainMs).then(() => this.close());
    }
    return this.#draining ?? this.close();
  }

  close(): Promise<void> {
    // A listener on a lease's signal may call this again before `#close` has returned.
    if (!this.keeper.isClosed) this.#closing = this.#close();
    return this.#closing;
  }

  /** A spare lease holds nothing, so it may as well expire. */
  #discardSpare({ id }: LeaseState): void {
    if (!this.keeper.isClosed) this.keeper.revoke(id, this.limits({})).catch(() => undefined);
  }

  /** Closes everything synchronously if there are no leases to revoke. */
  async #close(): Promise<void> {
    const used = new Map([...this.keeper.close(), ...this.revocations.close()].map((lease) => [lease.id, lease]));
    const ids = new Set([...used.keys(), ...this.keeper.revoking, ...this.spareLeases.close()]);
    this.watches.close();
    this.backups.close();
    if (ids.size > 0) await this.#revokeOnClose([...ids], used);
    this.caller.close();
    this.operations.close();
  }

  /** Warns instead of rejecting, because programs close their store while they shut down or handle another error. */
  async #revokeOnClose(ids: readonly string[], used: ReadonlyMap<string, LeaseState>): Promise<void> {
    // As with the default timeout, the deadline moves while earlier revocations succeed, because there may be thousands.
    const timeoutMs = Math.min(this.limits({}).timeoutMs, leaseLimits.revokeTimeoutMs);
    const limits = { timeoutMs, defaultTimeout: true };
    const failures: { readonly id: string; readonly error: unknown }[] = [];
    const revoke = async (id: string): Promise<void> => {
      const lease = used.get(id);
      if (lease?.beforeClose !== undefined) await lease.beforeClose();
      await this.keeper.revoke(id, limits).catch((error: unknown) => {
        if (lease !== undefined) failures.push({ id, error });
      });
    };
    await Promise.all(ids.map(revoke));
    const [first] = failures;
    if (first === undefined || this.keeper.observer?.isComplete === true) return;
    const leases = failures.length === 1 ? `lease ${first.id}` : `${failures.length} leases, such as ${first.id}`;
    process.emitWarning(
      `The store closed without revoking ${leases}, so locks and keys may stay until the TTL ends. ${errorMessage(first.error)}`,
      { type: 'FlotillaWarning', code: 'FLOTILLA_LEASE_NOT_REVOKED' },
    );
  }
}
