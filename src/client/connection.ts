/** The state that a store shares with its namespaces: connections, watches, leases and the default timeout. */
import { AuthCalls } from './admin/auth.ts';
import { Backups } from './admin/backup.ts';
import { Caller, type CallerOptions, type CallLimits } from './calls/caller.ts';
import { ClusterCalls } from './admin/cluster.ts';
import type { LeaseConnection } from './leases/connection.ts';
import { LeaseKeeper } from './leases/keeper.ts';
import type { LeaseState } from './leases/lease-state.ts';
import { SharedRenewals } from './leases/shared-renewals.ts';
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
  readonly spareLeases = new SpareLeases((lease) => this.discardLease(lease));
  readonly waitingLines = new WaitingLines();
  readonly nestedCalls = new NestedCalls();
  readonly #timeoutMs: number | undefined;
  #closing = Promise.resolve();

  constructor(options: StoreOptions) {
    const caller = new Caller(options);
    this.caller = caller;
    this.operations = new Operations(caller, options.autoBatch ?? true);
    const learnNodes = (node: string): void => caller.learnNodes(node);
    const streams = { nodes: caller.nodes, pin: caller.pin, failFast: options.failFast, learnNodes };
    this.watches = new Watches({ ...streams, placement: new WatchPlacement(caller.routing, caller.nodes) });
    this.backups = new Backups(streams);
    this.cluster = new ClusterCalls(caller, (own) => this.limits(own));
    this.auth = new AuthCalls(caller, (own) => this.limits(own));
    this.keeper = new LeaseKeeper(caller);
    this.renewals = options.autoBatch === false ? this.keeper : new SharedRenewals(caller, this.keeper);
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

  /** Revokes a lease in the background. If that fails, the lease expires. */
  discardLease(lease: LeaseState): void {
    this.keeper.drop(lease);
    if (!this.keeper.isClosed) this.keeper.revoke(lease.id, this.limits({})).catch(() => undefined);
  }

  close(): Promise<void> {
    // A listener on a lease's signal may call this again before `#close` has returned.
    if (!this.keeper.isClosed) this.#closing = this.#close();
    return this.#closing;
  }

  /** Closes everything synchronously if there are no leases to revoke. */
  async #close(): Promise<void> {
    const ids = new Set([...this.keeper.close(), ...this.spareLeases.close()]);
    this.watches.close();
    this.backups.close();
    if (ids.size > 0) {
      const limits = { timeoutMs: Math.min(this.limits({}).timeoutMs, leaseLimits.revokeOnCloseMs) };
      await Promise.allSettled([...ids].map((id) => this.keeper.revoke(id, limits)));
    }
    this.caller.close();
    this.operations.close();
  }
}
