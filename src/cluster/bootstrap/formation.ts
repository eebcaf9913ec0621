/**
 * Bootstraps a cluster: all initial members agree on one random cluster id before any Raft group starts.
 *
 * The member with the lowest node id coordinates. It generates an id, durably records `prepared`, and asks the others
 * to do the same. Once all are prepared it records `formed`, and the others follow when they see any formed member.
 *
 * Safety: a wiped member has forgotten its votes and must not take part again under its old replica ids. Let F be an
 * initial member of a cluster that was formed with id X.
 * 1. At most one id is formed as long as one member's disk survives. Forming X needs every member prepared for X, a
 *    prepared member refuses any other id, and the coordinator proposes only the id that it has durably prepared.
 * 2. The coordinator never returns from `formed` to `prepared`, and no member is formed before it is. So a member that
 *    is asked to prepare *by a coordinator that is not yet formed* cannot have voted in X, even if it was wiped.
 * 3. A wiped F becomes prepared only through such a request. A delayed request from before X was formed carries the
 *    nonce of F's earlier start, so F refuses it.
 * 4. So an F that is wiped after X was formed stays unformed, and gives up bootstrapping when it sees a formed member.
 *    It may then rejoin under new replica ids (`controller/members/joins.ts`). A wiped coordinator gives up when it
 *    sees a prepared member, before it generates another id.
 * 5. A prepared F that sees X formed has not been wiped since it prepared (3), and has not voted, because Raft starts
 *    only after `formed`. It may become formed.
 *
 * These steps see only the initial members. If all of those were wiped, the data may still be on nodes that joined
 * later. Such a node keeps dialing every member. So each start first listens for longer than the pause between two
 * dials, and neither prepares nor forms a cluster once a member of another one has dialed it. One such initial member
 * is enough, because forming needs them all.
 *
 * That fails if those nodes are away too, or if there are none. So members can also be configured to wait for an
 * operator's permit, without which the coordinator generates no id.
 *
 * A crash at any point only causes a delay: each start resumes from the durable state.
 *
 * The coordinator also picks the highest feature level that all members support. Each promises it in the write that
 * makes it prepared, and activates it in the write that makes it formed, so it is active before Raft starts.
 */
import type { LimitsConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { FormationState, IdentityStore } from '../../core/ports/identity.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { Countdown } from './countdown.ts';
import {
  formationPrepareRpc,
  formationStateRpc,
  type InitialMemberState,
  type Permit,
  type PrepareRequest,
} from './formation-messages.ts';
import {
  initialLevel,
  decideBootstrapStep,
  describeWitness,
  listeningReason,
  permitReason,
  refusal,
  type BootstrapDecision,
  type FormedClusterMember,
} from './formation-rules.ts';
import { bootstrapListDifference } from '../map/bootstrap-list.ts';
import { tryCall, type Rpc } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { baseLevel } from '../../core/feature-levels.ts';

export interface FormationPorts {
  readonly store: Pick<IdentityStore, 'identity' | 'levels' | 'saveFormation'>;
  readonly supportedLevel: number;
  readonly transport: Pick<Transport, 'request'>;
  readonly clock: Clock;
  /** This node's bootstrap list, encoded by `encodeBootstrapList`. */
  readonly founding: string;
  readonly initialMembers: readonly NodeId[];
  /** 32 lower-case hex digits from a cryptographic source. */
  readonly drawClusterId: () => string;
  readonly limits: Pick<LimitsConfig, 'formationRetryDelayMs' | 'formationRequestTimeoutMs'>;
  /** How long a start listens for the members of an existing cluster. With 0 it ignores them. */
  readonly listenMs: number;
  /** Absent if the node may bootstrap without an operator. */
  readonly hasPermit?: (() => boolean) | undefined;
  /** Called with a description of what the node is waiting for, whenever that changes. */
  readonly onWaiting: (reason: string) => void;
}

export type FormationResult =
  /** `founding` is the list that the cluster was bootstrapped with, even if the configuration has changed since. */
  | { readonly type: 'formed'; readonly clusterId: string; readonly founding: string }
  /** This node's data directory contradicts another member's, so the node must not take part. */
  | { readonly type: 'quarantine'; readonly message: string; readonly mayJoin: boolean }
  /** The members' bootstrap lists differ, so no cluster was formed. */
  | { readonly type: 'refused'; readonly message: string }
  | { readonly type: 'stopped' };

/** After an inconclusive round: start the next one immediately, or after a pause. */
type NextFormationRound = 'again' | 'wait';

export class Formation {
  readonly #ports: FormationPorts;
  readonly #nodeId: NodeId;
  readonly #others: readonly NodeId[];
  readonly #coordinator: NodeId;
  #hasBootstrapped = false;
  #stopped = false;
  #endPause: () => void = () => undefined;
  #lastWaiting = '';
  /** Set when a request from another initial member carried a different bootstrap list. */
  #refused: FormationResult | undefined;
  #witness: FormedClusterMember | undefined;
  readonly #listening: Countdown;

  constructor(ports: FormationPorts) {
    this.#ports = ports;
    this.#listening = new Countdown(ports.clock, ports.listenMs);
    this.#nodeId = ports.store.identity().nodeId;
    const members = ports.initialMembers.toSorted();
    this.#coordinator = members[0] ?? this.#nodeId;
    this.#others = members.filter((nodeId) => nodeId !== this.#nodeId);
  }

  /** Resolves once this node is formed or cannot be. Waits indefinitely for absent members. */
  async start(): Promise<FormationResult> {
    if (!this.#stopped && this.#formation().phase !== 'formed') this.#listening.start();
    while (!this.#stopped) {
      const result = this.#formedResult() ?? (await this.#round());
      if (typeof result === 'object') return result;
      if (result === 'wait') await this.#pause();
    }
    return { type: 'stopped' };
  }

  /** Whether the cluster was formed during this run of the node. */
  get hasBootstrapped(): boolean {
    return this.#hasBootstrapped;
  }

  /** Whether all initial members are running and empty, and only the permit is missing. */
  get awaitsPermit(): boolean {
    return this.#lastWaiting === permitReason && this.#formation().phase === 'unformed';
  }

  /** A member of a formed cluster has dialed this node. That never affects a node that is formed itself. */
  memberDialed(witness: FormedClusterMember): void {
    if (this.#ports.listenMs > 0 && witness.clusterId !== this.#ownState().clusterId) this.#witness ??= witness;
  }

  /**
   * A node has asked whether its data directory is stale, before it dials as a member. An initial member asks that
   * even if it is only prepared, so its word proves nothing.
   */
  memberStarting(witness: FormedClusterMember): void {
    if (!this.#others.includes(witness.nodeId)) this.memberDialed(witness);
  }

  stop(): void {
    this.#stopped = true;
    this.#listening.stop();
    this.#endPause();
  }

  /** Safety: the handlers await nothing between reading this node's state and changing it. */
  register(server: RpcRegistry): void {
    server.register(formationStateRpc, ({ founding }, from) => {
      this.#compareLists(founding, from);
      return this.#ownState();
    });
    server.register(formationPrepareRpc, (request, from) => {
      const reason = this.#maybePrepare(request, from);
      return reason === undefined ? { type: 'prepared' } : { type: 'refused', reason };
    });
  }

  /** Fetches the state of every initial member, and takes the next step. */
  async #round(): Promise<FormationResult | NextFormationRound> {
    const states = new Map<NodeId, InitialMemberState>();
    const request = { founding: this.#ownState().founding };
    await Promise.all(
      this.#others.map(async (nodeId) => {
        const state = await this.#call(nodeId, formationStateRpc, request);
        if (state !== undefined) states.set(nodeId, state);
      }),
    );
    if (this.#stopped) return 'wait';
    if (this.#refused !== undefined) return this.#refused;
    // A request from the coordinator may have changed this node's state during the await, so read it again.
    const own = this.#formation();
    const { founding } = this.#ownState();
    const coordinates = this.#nodeId === this.#coordinator;
    const view = { own, founding, coordinates, permit: this.#permit(), others: this.#others, states };
    const decision = decideBootstrapStep({ ...view, isListening: !this.#listening.isOver, witness: this.#witness });
    return this.#execute(decision, [...states.values()]);
  }

  #execute(
    decision: BootstrapDecision,
    others: readonly InitialMemberState[],
  ): Promise<NextFormationRound> | FormationResult | NextFormationRound {
    const { store, drawClusterId, founding } = this.#ports;
    const own = this.#ownState().levels;
    switch (decision.type) {
      case 'quarantine':
      case 'refused':
        return decision;
      case 'wait':
        this.#report(decision.reason);
        return 'wait';
      case 'draw': {
        const promised = Math.min(own.supported, ...others.map(({ levels }) => levels.supported));
        store.saveFormation(
          { phase: 'prepared', clusterId: drawClusterId(), founding },
          { promised, active: baseLevel },
        );
        return 'again';
      }
      case 'prepare':
        return this.#prepareAll(decision);
      case 'form':
        this.#hasBootstrapped = true;
        store.saveFormation(
          { phase: 'formed', clusterId: decision.clusterId, founding: decision.founding },
          { promised: own.promised, active: initialLevel(own, others) },
        );
        return 'again';
    }
  }

  /** The next round checks the members' durable states to see whether all are prepared. */
  async #prepareAll({
    clusterId,
    founding,
    unprepared,
  }: Extract<BootstrapDecision, { type: 'prepare' }>): Promise<NextFormationRound> {
    const responses = await Promise.all(
      unprepared.map(async ({ nodeId, nonce }) => {
        const request: PrepareRequest = { clusterId, founding, nonce, level: this.#ports.store.levels().promised };
        return { nodeId, response: await this.#call(nodeId, formationPrepareRpc, request) };
      }),
    );
    const missing = responses.find(({ response }) => response?.type !== 'prepared');
    if (missing === undefined) return 'again';
    const reason = missing.response?.type === 'refused' ? missing.response.reason : 'no response';
    this.#report(`waiting for ${missing.nodeId} to prepare: ${reason}`);
    return 'wait';
  }

  /** Lets the receiver detect a mismatch too. Otherwise the caller would exit, and the receiver never learn why. */
  #compareLists(founding: string | undefined, from: NodeId): void {
    if (founding === undefined || !this.#others.includes(from)) return;
    const difference = bootstrapListDifference(this.#ownState().founding, founding);
    if (difference !== undefined) this.#refused = refusal(from, difference);
  }

  /** Makes this node prepared if that is safe. Otherwise returns the reason. */
  #maybePrepare(request: PrepareRequest, from: NodeId): string | undefined {
    if (from !== this.#coordinator) return `${from} is not the coordinator, ${this.#coordinator} is`;
    const { store, supportedLevel } = this.#ports;
    if (request.nonce !== store.identity().nonce) return 'the request was sent before this node restarted';
    const difference = bootstrapListDifference(this.#ownState().founding, request.founding);
    if (difference !== undefined) return difference;
    const own = this.#formation();
    if (own.phase === 'unformed') {
      // Safety: this may be the only initial member that the existing cluster still dials.
      if (this.#witness !== undefined) return describeWitness(this.#witness);
      if (!this.#listening.isOver) return listeningReason;
      const levels = { promised: Math.min(request.level, supportedLevel), active: baseLevel };
      store.saveFormation({ phase: 'prepared', clusterId: request.clusterId, founding: request.founding }, levels);
      return undefined;
    }
    return own.clusterId === request.clusterId ? undefined : `already ${own.phase} for cluster ${own.clusterId}`;
  }

  #formation(): FormationState {
    return this.#ports.store.identity().formation;
  }

  #formedResult(): FormationResult | undefined {
    const own = this.#formation();
    if (own.phase !== 'formed') return undefined;
    return { type: 'formed', clusterId: own.clusterId, founding: own.founding };
  }

  /** Once the node is prepared, the stored bootstrap list overrides the configured one. */
  #ownState(): InitialMemberState {
    const { store, founding, supportedLevel } = this.#ports;
    const { nonce, formation } = store.identity();
    const levels = { supported: supportedLevel, ...store.levels() };
    if (formation.phase !== 'unformed') return { ...formation, nonce, levels };
    const permit = this.#permit();
    return { phase: 'unformed', clusterId: null, founding, nonce, levels, ...(permit && { permit }) };
  }

  #permit(): Permit | undefined {
    const { hasPermit } = this.#ports;
    if (hasPermit === undefined) return undefined;
    return hasPermit() ? 'given' : 'awaited';
  }

  #call<Request, Response>(to: NodeId, rpc: Rpc<Request, Response>, request: Request): Promise<Response | undefined> {
    return tryCall(this.#ports.transport, to, rpc, request, this.#ports.limits.formationRequestTimeoutMs);
  }

  #report(reason: string): void {
    if (reason === this.#lastWaiting) return;
    this.#lastWaiting = reason;
    this.#ports.onWaiting(reason);
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#ports.clock.after(this.#ports.limits.formationRetryDelayMs, resolve);
      this.#endPause = () => {
        cancel();
        resolve();
      };
      if (this.#stopped) this.#endPause();
    });
  }
}
