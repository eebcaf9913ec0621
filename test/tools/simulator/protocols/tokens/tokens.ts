/**
 * The cluster requires tokens, from its start or once they are enabled during the faults. An administrator gives one
 * tenant after another access and withdraws it (`tenant.ts`). Besides the tenants' requests, every node is asked for its
 * decisions several times a second. `access-checker.ts` and `stream-checker.ts` judge them.
 *
 * This file checks that no member serves a request without a token once enabling has been acknowledged. After the faults,
 * every member must come to accept the valid token and refuse the others, and no lease of a revoked token may remain.
 */
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { AccessControl } from '../../../../../src/server/service/auth/access-control.ts';
import { isRefusal } from '../../../../../src/server/service/refusal.ts';
import type { Happened } from '../../counters.ts';
import type { Random } from '../../random.ts';
import { availableWithinMs, slowestTransferMs } from '../../recovery-bounds.ts';
import type { Simulation, ProtocolHooks } from '../../simulation-parts.ts';
import { Violation } from '../../violation.ts';
import { sleep } from '../../workload/client.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Protocol } from '../protocol.ts';
import { AccessChecker } from './access-checker.ts';
import { issuedSecret, sentChange, type Claim, type IssuedSecret } from './credentials.ts';
import { PolicyDeadlines } from './policy-deadlines.ts';
import { checkedPrincipal, secureNodes } from './secured-nodes.ts';
import { StreamChecker } from './stream-checker.ts';
import { Tenant, type TenantOptions } from './tenant.ts';
import { TokenCalls } from './token-calls.ts';

export const tokens: Protocol = {
  seedShare: 0.25,
  create: (simulation, random) => new TokenClients(simulation, random),
};

const sampleEveryMs = 200;
const useEveryMs = 1000;
/** Decisions are sampled for this many of the latest tenants, and for one of the others. */
const recentTenants = 3;
/** Covers the remaining steps of a tenant, each of which may time out, and the TTL of a short lease. */
const finishedWithinMs = 120_000;
const noToken = checkedPrincipal(undefined);

class TokenClients implements ProtocolHooks {
  readonly #options: TenantOptions;
  readonly #deadlines: PolicyDeadlines;
  readonly #joinSecret: IssuedSecret;
  readonly #tenants: Tenant[] = [];
  /** The members since enabling. All nodes, if the settings require tokens. */
  readonly #closed = new Set<string>();
  /** The paused nodes that will be sampled first thing when they resume. */
  readonly #queued = new Set<NodeId>();
  #administration: Promise<void> = Promise.resolve();
  #phase: 'new' | 'running' | 'stopped' | 'checked' = 'new';

  constructor(simulation: Simulation, random: Random) {
    const { config, adminToken, joinToken } = secureNodes(simulation, random);
    this.#deadlines = new PolicyDeadlines(simulation, config);
    const checker = new AccessChecker(simulation, this.#deadlines);
    this.#options = {
      simulation,
      random,
      checker,
      calls: new TokenCalls(simulation, random, checker, issuedSecret('bootstrap-admin', adminToken, Infinity)),
      streams: new StreamChecker(simulation.world.scheduler, checker),
      recheckMs: config.policyRefreshMs,
      isRunning: () => this.#phase === 'running',
    };
    this.#joinSecret = issuedSecret('bootstrap-join', joinToken, Infinity);
    for (const node of simulation.nodes) {
      if (config.required) this.#closed.add(node.nodeId);
      node.startHooks.push({ composed: () => this.#started(node) });
    }
  }

  start(): void {
    const { simulation, calls } = this.#options;
    const { world } = simulation;
    this.#phase = 'running';
    // The first policy of every node holds the bootstrap tokens.
    for (const { creation } of [calls.admin, this.#joinSecret]) creation.acknowledgedAt = -Infinity;
    this.#administration = this.#administer().catch(world.violated);
    for (const loop of [this.#enable(), this.#sample(), this.#use()]) loop.catch(world.violated);
  }

  /** The current tenant still takes its remaining steps, so that every token ends up revoked. */
  stop(): void {
    this.#phase = 'stopped';
  }

  async check(): Promise<void> {
    const { simulation, streams } = this.#options;
    const { world, hasFailed, run } = simulation;
    const state = { pending: 'the administrator cannot finish its changes' as string | undefined };
    const finish = async (): Promise<void> => {
      await this.#administration;
      for (const tenant of this.#tenants) {
        state.pending = `the lease of the revoked token ${tenant.name} does not end`;
        while (await tenant.hasLeasedKey()) await sleep(world.scheduler, sampleEveryMs);
      }
      do {
        await sleep(world.scheduler, sampleEveryMs);
        state.pending =
          (await this.#findOutdatedMember()) ?? (streams.isAnyInvalid() ? 'a stream continues' : undefined);
      } while (state.pending !== undefined);
    };
    finish().catch(world.violated);
    const boundMs = finishedWithinMs + 4 * (availableWithinMs(simulation) + slowestTransferMs(simulation));
    for (let waitedMs = 0; state.pending !== undefined && !hasFailed(); waitedMs += sampleEveryMs) {
      if (waitedMs > boundMs) throw new Violation('tokens', `${state.pending} after all faults have ended`);
      await run(sampleEveryMs);
    }
    this.#phase = 'checked';
  }

  counters(): Partial<Happened> {
    const accessWithdrawals = this.#tenants.reduce((sum, { withdrawals }) => sum + withdrawals, 0);
    return { accessWithdrawals, ...this.#options.checker.counts };
  }

  async #administer(): Promise<void> {
    const { simulation, random, calls, isRunning } = this.#options;
    for (let number = 1; isRunning(); number += 1) {
      const tenant = new Tenant(`t${number}`, this.#options);
      this.#tenants.push(tenant);
      await tenant.live();
      if (tenant.secrets.length === 0) {
        this.#tenants.pop();
        await sleep(simulation.world.scheduler, useEveryMs);
      } else await this.#sweep();
      // It stays revoked, although the settings of every node still name it.
      if (this.#joinSecret.acceptedBy.size > 0 && this.#joinSecret.withdrawals.length === 0 && random.chance(0.3)) {
        const change = sentChange('revocation');
        const { withdrawals, principal } = this.#joinSecret;
        withdrawals.push(change);
        await calls.withdraw(change, ({ auth }, call) => auth.revokeToken({ id: principal.id, force: false }, call));
      }
    }
  }

  /** Keeps the policy small. It spares the latest role, without which a late attempt to create its token would fail. */
  async #sweep(): Promise<void> {
    await this.#options.calls.asAdmin(async ({ auth }, call) => {
      const roles = await auth.roles(call);
      if (isRefusal(roles)) return roles;
      const [unused] = roles.filter(({ name }) => this.#tenants.slice(0, -1).some((tenant) => tenant.name === name));
      return unused === undefined ? roles : auth.deleteRole(unused.name, call);
    });
  }

  /** The first attempts come early, because the later faults seldom leave every member reachable. */
  async #enable(): Promise<void> {
    const { simulation, random, calls, isRunning } = this.#options;
    while (this.#closed.size === 0) {
      await sleep(simulation.world.scheduler, random.magnitude(20, 2000));
      if (!isRunning()) return;
      const status = await calls.asAdmin(({ auth }, call) => auth.enable({ insecure: true }, call));
      if (status !== undefined && !isRefusal(status)) for (const { nodeId } of status.nodes) this.#closed.add(nodeId);
    }
  }

  async #use(): Promise<void> {
    const { simulation, random, isRunning } = this.#options;
    while (isRunning()) {
      const tenant = this.#tenants.at(random.chance(0.7) ? -1 : -2);
      tenant?.use().catch(simulation.world.violated);
      await sleep(simulation.world.scheduler, random.exponential(useEveryMs));
    }
  }

  async #sample(): Promise<void> {
    const { simulation, streams } = this.#options;
    while (this.#phase !== 'checked') {
      this.#deadlines.sample(sampleEveryMs);
      streams.sample();
      for (const node of simulation.nodes) this.#sampleNode(node);
      await sleep(simulation.world.scheduler, sampleEveryMs);
    }
  }

  #started(node: SimNode): void {
    this.#queued.delete(node.nodeId);
    // A wiped node has forgotten its tokens.
    if (node.disk.knownTokens === undefined)
      for (const { acceptedBy } of this.#secrets()) acceptedBy.delete(node.nodeId);
    if (this.#phase === 'running') this.#options.simulation.world.scheduler.after(0, () => this.#sampleNode(node));
  }

  #sampleNode(node: SimNode): void {
    const { random, calls } = this.#options;
    if (node.state() !== 'up' || this.#queued.has(node.nodeId)) return;
    this.#queued.add(node.nodeId);
    node.run(() => {
      this.#queued.delete(node.nodeId);
      const access = node.services()?.access;
      if (access === undefined || !this.#isClosed(node, access)) return;
      this.#ask(node, access, { secret: random.pick([calls.admin, this.#joinSecret]) });
      const older = this.#tenants.length > recentTenants ? [random.pick(this.#tenants)] : [];
      for (const { secrets, grants } of [...older, ...this.#tenants.slice(-recentTenants)]) {
        for (const secret of secrets) this.#ask(node, access, { secret, grant: random.pick(grants) });
      }
    });
  }

  /** A wiped initial member is open until it has rejoined, but serves nothing. */
  #isClosed(node: SimNode, access: AccessControl): boolean {
    if (access.checkAndCount(noToken, 'status', 'simulated') !== undefined) return true;
    if (!this.#closed.has(node.nodeId) || node.identity()?.identity().formation.phase !== 'formed') return false;
    throw new Violation('tokens', `${node.nodeId} serves requests without a token, although tokens are enabled`);
  }

  #ask(node: SimNode, access: AccessControl, claim: Claim): void {
    const { checker, random } = this.#options;
    const { secret, grant } = claim;
    const { principal } = secret;
    const refused =
      access.checkAndCount(principal, 'token', 'simulated') ??
      (grant && access.authorize(principal, random.pick(['read', 'write'] as const), Buffer.from(grant.prefix)));
    checker.decided(node, claim, refused);
    if (refused?.code !== 'auth_unavailable') return;
    checker.decidedInOutage(node, secret, access.checkAndCount(principal, 'status', 'simulated'));
  }

  async #findOutdatedMember(): Promise<string | undefined> {
    const { simulation, calls } = this.#options;
    const status = await calls.insist(({ auth }, call) => auth.status(call));
    for (const node of simulation.nodes) {
      const access = node.services()?.access;
      if (access?.required !== true || !status.nodes.some(({ nodeId }) => nodeId === node.nodeId)) continue;
      for (const { name, principal, withdrawals } of this.#secrets()) {
        const code = access.checkAndCount(principal, 'token', 'simulated')?.code;
        const expected = withdrawals.length === 0 ? undefined : 'unauthenticated';
        if (code !== expected) return `${node.nodeId} responds to the token ${name} with ${code ?? 'success'}`;
      }
    }
    return undefined;
  }

  #secrets(): readonly IssuedSecret[] {
    return [this.#options.calls.admin, this.#joinSecret, ...this.#tenants.flatMap(({ secrets }) => secrets)];
  }
}
