/**
 * A node's copy of the policy, and whether the node requires tokens.
 *
 * Safety: the copy reflects every revocation older than its age. The age counts from when the confirmation request was
 * *sent*, on the monotonic clock, and a leader responds only after a quorum has confirmed its leadership. Followers,
 * including a replica on this node, never renew the copy: two isolated nodes would otherwise accept a revoked token
 * forever.
 *
 * A node that has never seen a token sends nothing.
 */
import type { Logger } from '../../base/logger.ts';
import type { AuthConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { IdentityStore } from '../../core/ports/identity.ts';
import type { KnownTokensStore } from '../../core/ports/storage.ts';
import type { Revised } from '../map/records.ts';
import { KnownTokens } from './known-tokens.ts';
import type { Bootstrap } from './policy-changes.ts';
import type { Confirmation, ConfirmPolicyRequest } from './policy-leader.ts';
import { emptyPolicy, isLiveAdmin, type Policy } from '../map/policy.ts';

export interface PolicyCachePorts {
  readonly config: AuthConfig;
  readonly identity: Pick<IdentityStore, 'identity' | 'authPromised' | 'saveAuthPromised'>;
  readonly knownTokens?: KnownTokensStore | undefined;
  readonly clock: Clock;
  /** Asks the metadata leader. Undefined if none responded by the deadline. */
  readonly confirm: (request: ConfirmPolicyRequest, deadlineAt: number) => Promise<Confirmation | undefined>;
  readonly logger: Logger;
  readonly onFailure: (error: unknown) => void;
}

/** Confirmations may overlap, so one that waits for an unresponsive leader does not delay the next. */
const confirmTimeoutMs = 5000;

export class PolicyCache {
  /** Resolves with the first confirmation. */
  readonly confirmed: Promise<void>;
  readonly lastKnown: KnownTokens;
  readonly #ports: PolicyCachePorts;
  readonly #maxAgeMs: number;
  readonly #bootstrapTokens: Bootstrap['tokens'];
  #required: boolean;
  #copy: Revised<Policy> = { record: emptyPolicy, revision: 0 };
  #confirmedAt: number | undefined;
  #phase: 'new' | 'started' | 'stopped' = 'new';
  #following = false;
  #wasStale = false;
  #cancelTick: () => void = () => undefined;
  #onConfirmed: () => void = () => undefined;
  #notify: () => void = () => undefined;

  constructor(ports: PolicyCachePorts) {
    const { config, identity } = ports;
    this.#ports = ports;
    this.lastKnown = new KnownTokens(ports.knownTokens);
    this.#maxAgeMs = config.allowStalePolicy ? Infinity : config.policyMaxAgeMs;
    this.#bootstrapTokens = [
      ...bootstrapToken(config.bootstrapTokenHash, 'admin'),
      ...bootstrapToken(config.bootstrapJoinTokenHash, 'join'),
    ];
    this.confirmed = new Promise((resolve) => (this.#onConfirmed = resolve));
    // A new cluster has no clients to lock out, so the setting of one initial member binds all of them.
    if (identity.identity().formation.phase !== 'formed' && identity.authPromised() !== config.required) {
      identity.saveAuthPromised(config.required);
    }
    this.#required = config.required || identity.authPromised();
  }

  get required(): boolean {
    return this.#required;
  }

  /** The revision of the copy, however old it is. */
  get revision(): number {
    return this.#copy.revision;
  }

  /** The policy to authorize by. Undefined before the first confirmation, and while the last one is too old. */
  current(): Policy | undefined {
    const ageMs = this.ageMs();
    return ageMs !== undefined && ageMs <= this.#maxAgeMs ? this.#copy.record : undefined;
  }

  ageMs(): number | undefined {
    return this.#confirmedAt === undefined ? undefined : this.#ports.clock.monotonicMs() - this.#confirmedAt;
  }

  /** `notify` is called after each change and at each refresh interval, since tokens expire and copies age. */
  onChange(notify: () => void): void {
    this.#notify = notify;
  }

  /** Call once the node is a member. */
  start(): void {
    if (this.#phase !== 'new') return;
    this.#phase = 'started';
    this.#following ||= this.#required || this.#bootstrapTokens.length > 0;
    if (this.#following) this.#tick();
  }

  stop(): void {
    this.#phase = 'stopped';
    this.#cancelTick();
  }

  /** Keeps the copy current from now on. */
  follow(): void {
    if (this.#following) return;
    this.#following = true;
    if (this.#phase === 'started') this.#tick();
  }

  /** Makes this node require tokens, durably and permanently. */
  promise(): void {
    const { identity, logger } = this.#ports;
    if (identity.authPromised() || this.#phase === 'stopped') return;
    identity.saveAuthPromised(true);
    this.#required = true;
    logger.info('this node requires tokens from now on');
    this.follow();
    this.#notify();
  }

  /** A linearizable read of the policy, which also updates the copy. Undefined if no leader responded in time. */
  async refresh(deadlineAt: number): Promise<Policy | undefined> {
    const { identity, clock, confirm } = this.#ports;
    this.follow();
    const sentAt = clock.monotonicMs();
    const before = this.#copy;
    const bootstrap = { tokens: this.#bootstrapTokens, promised: identity.authPromised() };
    const { nodeId } = identity.identity();
    const response = await confirm({ nodeId, revision: before.revision, bootstrap }, deadlineAt);
    if (response === undefined || this.#phase === 'stopped') return undefined;
    // Responses can be reordered. If the copy is unchanged, this is the newest, even if recovery lowered the revision.
    if (response.policy !== null && (this.#copy === before || response.revision > this.#copy.revision)) {
      this.#copy = { record: response.policy, revision: response.revision };
    }
    this.lastKnown.replace(this.#copy.record.tokens);
    const isFirst = this.#confirmedAt === undefined;
    this.#confirmedAt = Math.max(this.#confirmedAt ?? sentAt, sentAt);
    if (this.#copy.record.state !== 'disabled') this.promise();
    if (isFirst) this.#warnOfSetup();
    this.#onConfirmed();
    if (this.#copy !== before) this.#notify();
    return this.#copy.record;
  }

  #tick(): void {
    const { config, clock, logger, onFailure } = this.#ports;
    const intervalMs = Math.min(config.policyRefreshMs, config.policyMaxAgeMs / 3);
    this.#cancelTick = clock.after(intervalMs, () => this.#tick());
    this.refresh(clock.monotonicMs() + confirmTimeoutMs).catch(onFailure);
    const isStale = this.#required && (this.ageMs() ?? 0) > config.policyMaxAgeMs;
    if (isStale && !this.#wasStale) {
      const consequence = config.allowStalePolicy
        ? 'revoked tokens may be accepted'
        : 'refusing requests, except for status and metrics';
      logger.error(`cannot confirm tokens and roles with the metadata group: ${consequence}`);
    }
    if (!isStale && this.#wasStale) logger.info('tokens and roles are confirmed again');
    this.#wasStale = isStale;
    this.#notify();
  }

  #warnOfSetup(): void {
    const { clock, logger } = this.#ports;
    const { state, tokens } = this.#copy.record;
    if (!this.#required) return;
    if (state === 'disabled') {
      logger.warn('auth.required protects only this node until you run "flotilla auth enable"');
    }
    if (!tokens.some((token) => isLiveAdmin(token, clock.wallMs()))) {
      logger.warn('there is no admin token: set auth.bootstrapTokenHash to the hash of a new token and restart');
    }
  }
}

function bootstrapToken(hash: string | undefined, role: 'admin' | 'join'): Bootstrap['tokens'] {
  return hash === undefined ? [] : [{ hash: hash.toLowerCase(), role }];
}
