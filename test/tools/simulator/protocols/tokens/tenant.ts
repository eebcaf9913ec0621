/**
 * The life of one application's access. The administrator creates a role and a token, which the application uses. It then
 * narrows or deletes the role, rotates the token or lets it expire, and in the end revokes the token and its leases.
 */
import type { Grants } from '../../../../../src/server/service/auth/auth-service.ts';
import type { LeaseId } from '../../../../../src/server/service/leases/leases.ts';
import { lockPrefix } from '../../../../../src/server/service/locks/names.ts';
import { isRefusal, refusal } from '../../../../../src/server/service/refusal.ts';
import { Violation } from '../../violation.ts';
import { sleep } from '../../workload/client.ts';
import {
  issuedSecret,
  prefixGrant,
  sentChange,
  type IssuedSecret,
  type PrefixGrant,
  type SentChange,
} from './credentials.ts';
import { get, Holder, type HolderOptions } from './holder.ts';

export interface TenantOptions extends HolderOptions {
  /** Once it is false, the tenant takes its remaining steps without pauses. */
  readonly isRunning: () => boolean;
}

const shortLeaseMs = 4000;
const longLeaseMs = 3_600_000;
const pollMs = 100;
const notRead = refusal('no_leader', 'The key could not be read.');

export class Tenant {
  /** The name of its role and its token. */
  readonly name: string;
  /** The token's secrets, oldest first. Empty until it is created. */
  readonly secrets: IssuedSecret[] = [];
  /** Narrowing the role withdraws the second. */
  readonly grants: readonly [kept: PrefixGrant, lost: PrefixGrant];
  withdrawals = 0;
  readonly #options: TenantOptions;
  readonly #holder: Holder;
  #leasedKey: Buffer | undefined;

  constructor(name: string, options: TenantOptions) {
    this.name = name;
    this.grants = [prefixGrant(`~${name}/kept/`), prefixGrant(`~${name}/lost/`)];
    this.#options = options;
    this.#holder = new Holder(options);
  }

  /** Gives up at once unless the role and the token are created at the first attempt. See `credentials.ts`. */
  async live(): Promise<void> {
    const { random } = this.#options;
    const ttlMs = random.chance(0.25) ? random.whole(1000, 5000) : 0;
    const secret = await this.#create(ttlMs);
    if (secret === undefined) return;
    const hasLongLease = random.chance(0.5);
    await this.#pause();
    await this.#settleIn(secret, hasLongLease ? longLeaseMs : shortLeaseMs);
    if (random.chance(0.2)) await this.#limit(secret);
    if (random.chance(0.5)) await this.#narrow();
    if (ttlMs > 0) await sleep(this.#options.simulation.world.scheduler, ttlMs);
    else if (random.chance(0.4)) await this.#rotate(secret);
    if (random.chance(0.2)) await this.#deleteRole();
    await this.#revoke(secret);
    if (hasLongLease) await this.#revokeLeases(secret);
    await this.#pause();
  }

  /** Sends a request with any of its secrets, however long ago they have ended. */
  async use(): Promise<void> {
    const { random } = this.#options;
    if (this.secrets.length === 0) return;
    await this.#holder.use({ secret: random.pick(this.secrets), grant: random.pick(this.grants) });
  }

  /** Whether the key of its lease still exists. */
  async hasLeasedKey(): Promise<boolean> {
    const key = this.#leasedKey;
    if (key === undefined) return false;
    const { record } = await this.#options.calls.insist(async ({ kv }, context) => {
      const outcome = await get(kv, key, context);
      return outcome.type === 'value' || isRefusal(outcome) ? outcome : notRead;
    });
    if (record === undefined) this.#leasedKey = undefined;
    return record !== undefined;
  }

  async #create(ttlMs: number): Promise<IssuedSecret | undefined> {
    const { calls, simulation } = this.#options;
    const { name } = this;
    const role = await calls.asAdmin(({ auth }, call) => auth.putRole(name, termsOf(this.grants), call));
    if (role === undefined || isRefusal(role)) return undefined;
    const token = await calls.asAdmin(({ auth }, call) => auth.createToken({ name, roles: [name], ttlMs }, call));
    if (token === undefined || isRefusal(token)) return undefined;
    const secret = issuedSecret(name, token.secret, simulation.world.scheduler.now());
    const { expiresAt } = token;
    if (ttlMs > 0) secret.expiries.push({ change: secret.creation, earliestMs: expiresAt, latestMs: expiresAt });
    this.secrets.push(secret);
    simulation.world.trace.note(() => `the token ${name} is created, with a TTL of ${ttlMs} ms`);
    return secret;
  }

  async #settleIn(secret: IssuedSecret, leaseMs: number): Promise<void> {
    const { random } = this.#options;
    const [kept, lost] = this.grants;
    if (random.chance(0.6)) this.#leasedKey = await this.#holder.attachKey({ secret, grant: kept }, leaseMs);
    if (random.chance(0.5)) await this.#holder.watch({ secret, grant: random.pick(this.grants) });
    if (random.chance(0.3)) await this.#holder.waitForLock({ secret, grant: lost });
  }

  /** A rate changes no grant. */
  async #limit({ principal }: IssuedSecret): Promise<void> {
    const { calls, random } = this.#options;
    const rate = random.whole(1, 3);
    await calls.asAdmin(({ auth }, call) => auth.limitToken(principal.id, rate, call));
  }

  async #narrow(): Promise<void> {
    const [kept, lost] = this.grants;
    const change = await this.#beginWithdrawal('narrowing', [lost]);
    await this.#options.calls.withdraw(change, ({ auth }, call) => auth.putRole(this.name, termsOf([kept]), call));
  }

  /** A later role of the same name grants the token nothing. */
  async #deleteRole(): Promise<void> {
    const { calls } = this.#options;
    const change = await this.#beginWithdrawal('deletion', this.grants);
    await calls.withdraw(change, ({ auth }, call) => auth.deleteRole(this.name, call));
    await calls.asAdmin(({ auth }, call) => auth.putRole(this.name, termsOf(this.grants), call));
  }

  async #rotate(secret: IssuedSecret): Promise<void> {
    const { calls, random, simulation } = this.#options;
    const overlapMs = random.chance(0.5) ? 0 : random.whole(100, 3000);
    const change = await this.#beginWithdrawal('rotation', overlapMs === 0 ? [secret] : []);
    const earliestMs = Math.floor(Math.min(...simulation.nodes.map((node) => node.wallMs()))) + overlapMs;
    const expiry = { change, earliestMs, latestMs: Infinity };
    if (overlapMs > 0) secret.expiries.push(expiry);
    const token = await calls.insist(({ auth }, call) =>
      auth.rotateToken(secret.principal.id, { ttlMs: undefined, overlapMs }, call),
    );
    change.acknowledgedAt = simulation.world.scheduler.now();
    expiry.latestMs = token.rotation?.overlapEndsAt ?? Infinity;
    this.secrets.push(issuedSecret(`${this.name} (rotated)`, token.secret, change.acknowledgedAt));
  }

  async #revoke({ principal: { id } }: IssuedSecret): Promise<void> {
    const change = await this.#beginWithdrawal('revocation', this.secrets);
    await this.#options.calls.withdraw(change, ({ auth }, call) => auth.revokeToken({ id, force: false }, call));
  }

  async #revokeLeases({ principal: { id: owner } }: IssuedSecret): Promise<void> {
    let last: LeaseId | undefined;
    do {
      const after = last;
      ({ last } = await this.#options.calls.insist(({ kv }, context) =>
        kv.leases.revokeAll({ owner, after }, context),
      ));
    } while (last !== undefined);
    if (await this.hasLeasedKey()) {
      throw new Violation('tokens', `a leased key of the token ${this.name} remains after its leases were revoked`);
    }
  }

  async #beginWithdrawal(
    name: SentChange['name'],
    targets: readonly (IssuedSecret | PrefixGrant)[],
  ): Promise<SentChange> {
    await this.#pause();
    const change = sentChange(name);
    for (const { withdrawals } of targets) withdrawals.push(change);
    this.withdrawals += 1;
    this.#options.simulation.world.trace.note(() => `the ${name} of ${this.name} begins`);
    return change;
  }

  /** Ends early when a fault begins, so that the next change is made while a node may be cut off. */
  async #pause(): Promise<void> {
    const { simulation, random, isRunning } = this.#options;
    const { world, injector } = simulation;
    const wasDisturbed = injector.disturbedWithin(0);
    for (let leftMs = random.magnitude(pollMs, 5000); leftMs > 0 && isRunning(); leftMs -= pollMs) {
      await sleep(world.scheduler, pollMs);
      if (!wasDisturbed && injector.disturbedWithin(0)) return;
    }
  }
}

/** Each prefix is also the name of a lock. */
function termsOf(grants: readonly PrefixGrant[]): Grants {
  const prefixes = grants.flatMap(({ prefix }) => [Buffer.from(prefix), lockPrefix(prefix)]);
  return { read: prefixes, write: prefixes };
}
