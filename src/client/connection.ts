/**
 * Holds the parts of the client. A `Store` checks a call's arguments and passes it to one of them, and shares its
 * `Connection` with its namespaces. A `Connection` is not a socket: its parts keep a pool of sockets for each node.
 * `docs/internals/client.md` follows a call through the parts, and explains the limiters.
 *
 * A call on keys goes down through these layers:
 *
 * - `Operations` (`batching/`) decides whether the call can share a request. If so, `Batcher` queues it in a `CallLane`,
 *   and `SharedRequest` sends it once. A call that is alone, cannot share or needs a retry goes to `Sender` (`keys/`).
 *   A transaction passes `TransactionGates` before either path.
 * - `Sessions` (`calls/`) gives both paths the idempotency keys for their writes.
 * - `Caller` (`calls/`) sends the requests. `Caller.attempt` makes one attempt, for a shared request. `Caller.call`
 *   waits in `AdmissionControl`, follows redirects and retries until the deadline. It asks `Routing` for each node.
 * - `ClusterPin` (`routing/`) checks that the address belongs to the cluster, and adds the token.
 * - `HttpExchanger` (`http/`) owns the pooled sockets and the limit on them.
 *
 * The other parts build on those layers:
 *
 * - `transactions/` runs `update` and `transaction` as reads and a conditional write, and retries after a conflict.
 *   `KeyTurns` makes the attempts on a contended key take turns.
 * - `leases/` has leases, locks and elections. `LeaseKeeper` renews the leases, and `WaitingLines` and `IdleLocks` keep
 *   most waiters for locks from holding a request open.
 * - `ClusterCalls` and `AuthCalls` (`admin/`) use `Caller` directly.
 * - `Watches` (`watch/`) and `Backups` (`admin/`) share the `Nodes` and the `ClusterPin` of `Caller`, but open a
 *   connection for each stream, and retry by themselves.
 *
 * Every part preserves these invariants:
 *
 * - Once an attempt of a write may have taken effect, its idempotency key never changes, and an error has the
 *   outcome `unknown` unless the partition's log has decided it. See `Pending.sentAs` and `calls/outcome.ts`.
 * - A call waits only for a limiter that comes after those it holds: turn, gate, lane, flow, connection.
 * - A write is sent only once the store's earlier watches of its keys have started. See `calls/starting-watches.ts`.
 * - Leader hints, distances and limiters affect only where and when a request is sent.
 */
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
  /** The timeout of calls that set none. Undefined selects the default, which is extended while a queue moves. */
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
    this.watches = new Watches(
      { ...streams, placement: new WatchPlacement(caller.routing, nodes) },
      caller.startingWatches,
    );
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

  /** The timeout, abort signal and trace of a call. The call's own timeout takes precedence over the store's. */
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

  /**
   * Like `close`, but it first waits for the writes in flight or, with `drainMs`, for all calls. Calling this method
   * again during that wait does not shorten it.
   */
  closeAfter(drainMs: number | undefined): Promise<void> {
    if (this.#draining === undefined && !this.keeper.isClosed) {
      const { openCalls } = this.caller;
      const waiting =
        drainMs === undefined ? openCalls.maybeFinishWrites(this.limits({}).timeoutMs) : openCalls.drain(drainMs);
      this.#draining = waiting?.then(() => this.close());
    }
    return this.#draining ?? this.close();
  }

  close(): Promise<void> {
    // A listener on a lease's signal may call this again before `#close` has returned.
    if (!this.keeper.isClosed) this.#closing = this.#close();
    return this.#closing;
  }

  /** A spare lease has no keys or locks, so a failed revocation is ignored and the lease left to expire. */
  #discardSpare({ id }: LeaseState): void {
    if (!this.keeper.isClosed) this.keeper.revoke(id, this.limits({})).catch(() => undefined);
  }

  /** Revokes the store's leases before it closes `Caller`. Without leases, it closes everything synchronously. */
  async #close(): Promise<void> {
    const used = new Map([...this.keeper.close(), ...this.revocations.close()].map((lease) => [lease.id, lease]));
    const ids = new Set([...used.keys(), ...this.keeper.revoking, ...this.spareLeases.close()]);
    this.watches.close();
    this.backups.close();
    if (ids.size > 0) await this.#revokeOnClose([...ids], used);
    this.caller.close();
    this.operations.close();
  }

  /**
   * If a revocation fails, this emits a warning instead of rejecting, because programs close their store while they
   * shut down or handle another error.
   */
  async #revokeOnClose(ids: readonly string[], used: ReadonlyMap<string, LeaseState>): Promise<void> {
    // There may be thousands of leases, so `defaultTimeout` extends each deadline while earlier revocations succeed.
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
