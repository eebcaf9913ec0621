/** Cluster administration calls. */
import { jsonOf } from './answers.ts';
import type { Call, Caller } from './caller.ts';
import type { ChangeOptions, LeaderMoved, NewNode, Operation, Plan, UpgradeStatus } from './cluster-options.ts';
import type { CallOptions } from './options.ts';

/**
 * Cluster administration, available as `store.cluster`. A call returns once the change is committed. Replicas then move
 * in the background, and `operations` reports the progress. A rejected change fails with `change_refused` and the
 * reason. If the response is lost, the change is not retried and the error's outcome is `unknown`.
 */
export class ClusterCalls {
  readonly #caller: Caller;
  readonly #timeoutOf: (options: CallOptions) => number;

  /** Use `connect`. */
  constructor(caller: Caller, timeoutOf: (options: CallOptions) => number) {
    this.#caller = caller;
    this.#timeoutOf = timeoutOf;
  }

  /** Adds a node and moves its share of replicas to it. */
  addNode(node: NewNode, options: ChangeOptions = {}): Promise<Plan> {
    return this.#change({ method: 'POST', path: '/v1/cluster/nodes', ...jsonBody(node) }, options);
  }

  /** Moves a node's replicas to other nodes, then removes it from the cluster. */
  removeNode(nodeId: string, options: ChangeOptions = {}): Promise<Plan> {
    return this.#change({ method: 'DELETE', path: `/v1/cluster/nodes/${encodeURIComponent(nodeId)}` }, options);
  }

  /** Balances replicas across the nodes. */
  rebalance(options: ChangeOptions = {}): Promise<Plan> {
    return this.#change({ method: 'POST', path: '/v1/cluster/rebalance' }, options);
  }

  /** Transfers a partition's leadership. Fails with `leader_not_moved` if the node cannot take over. Safe to retry. */
  async moveLeader(partition: number, nodeId: string, options: CallOptions = {}): Promise<LeaderMoved> {
    const path = `/v1/cluster/partitions/${partition}/leader`;
    const call = { method: 'POST', path, ...jsonBody({ nodeId }), timeoutMs: this.#timeoutOf(options) } as const;
    const { leader, term } = jsonOf(await this.#caller.call({ ...call, repeatable: true }), 'unknown') as LeaderMoved;
    return { leader, term };
  }

  /** Lists running and queued replica moves. */
  async operations(options: CallOptions = {}): Promise<Operation[]> {
    const timeoutMs = this.#timeoutOf(options);
    const answer = await this.#caller.call({ method: 'GET', path: '/v1/cluster/operations', timeoutMs });
    const { operations } = jsonOf(answer, 'not_applied') as { readonly operations: readonly OperationInJson[] };
    return operations.map((one) => ({ ...one, since: new Date(one.since), blockedBy: one.blockedBy }));
  }

  /** Reports the feature levels of the cluster and its nodes. Fails with `route_not_found` if no node is upgraded. */
  async upgradeStatus(options: CallOptions = {}): Promise<UpgradeStatus> {
    const call = { method: 'GET', path: '/v1/cluster/upgrade', timeoutMs: this.#timeoutOf(options) } as const;
    return jsonOf(await this.#caller.call({ ...call, newRoute: true }), 'not_applied') as UpgradeStatus;
  }

  /**
   * Enables the features of the new version, after which nodes cannot be rolled back. Fails with `change_refused` while
   * a member is unreachable or runs an older version. Safe to retry.
   */
  async finalizeUpgrade(options: CallOptions = {}): Promise<UpgradeStatus> {
    const call = { method: 'POST', path: '/v1/cluster/upgrade/finalize', timeoutMs: this.#timeoutOf(options) } as const;
    return jsonOf(await this.#caller.call({ ...call, repeatable: true, newRoute: true }), 'unknown') as UpgradeStatus;
  }

  async #change(call: Omit<Call, 'timeoutMs'>, options: ChangeOptions): Promise<Plan> {
    const timeoutMs = this.#timeoutOf(options);
    // What changes nothing may be asked as often as it takes.
    const asked: Call =
      options.dryRun === true
        ? { ...call, timeoutMs, path: `${call.path}?dry_run=true` }
        : { ...call, timeoutMs, once: true };
    const answer = await this.#caller.call(asked);
    return (jsonOf(answer, asked.once === true ? 'unknown' : 'not_applied') as { readonly plan: Plan }).plan;
  }
}

type OperationInJson = Omit<Operation, 'since' | 'blockedBy'> & {
  readonly since: string;
  readonly blockedBy?: string;
};

function jsonBody(value: object): Pick<Call, 'headers' | 'body'> {
  return { headers: { 'Content-Type': 'application/json' }, body: Buffer.from(JSON.stringify(value)) };
}
