/** Calls of a node's real services with a token. Like the HTTP server, they check the caller first. */
import type { Permission } from '../../../../../src/server/service/access.ts';
import type { AuthCall } from '../../../../../src/server/service/auth/auth-service.ts';
import type { RequestContext } from '../../../../../src/server/service/context.ts';
import { isRefusal, type Refusal } from '../../../../../src/server/service/refusal.ts';
import type { Services } from '../../../../../src/server/service/services.ts';
import type { Random } from '../../random.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { call, pickReady, sleep } from '../../workload/client.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { AccessChecker } from './access-checker.ts';
import type { Claim, IssuedSecret, SentChange } from './credentials.ts';

export type ServiceRequest<Result> = (
  services: Services,
  context: RequestContext & AuthCall,
) => Promise<Result | Refusal>;

export interface TokenCall<Result> {
  readonly node: SimNode;
  readonly claim: Claim;
  readonly permission: Permission;
  readonly request: ServiceRequest<Result>;
}

const retryMs = 300;
/** A change overruns its deadline by the time that it takes to notify the members. */
const notifyMs = 3000;

export class TokenCalls {
  readonly admin: IssuedSecret;
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #checker: AccessChecker;

  constructor(simulation: Simulation, random: Random, checker: AccessChecker, admin: IssuedSecret) {
    this.#simulation = simulation;
    this.#random = random;
    this.#checker = checker;
    this.admin = admin;
  }

  /** Has the checker judge the outcome. Resolves with undefined if there is no response. */
  send<Result extends object>(sent: TokenCall<Result>): Promise<Result | Refusal | undefined> {
    const { node, claim, permission, request } = sent;
    const { world, swarm } = this.#simulation;
    const timeoutMs = Math.ceil(swarm.requestTimeoutMs);
    const run = async (): Promise<Result | Refusal | undefined> => {
      const services = node.services();
      if (services === undefined) return undefined;
      const { access, admin } = services;
      const { principal } = claim.secret;
      const wasRequired = access.required;
      const whyInvalid = this.#checker.whyInvalid(node, claim);
      const context = { principal, timeoutMs, idempotencyKey: undefined, deadlineAt: admin.nowMs() + timeoutMs };
      const outcome = access.checkAndCount(principal, permission, 'simulated') ?? (await request(services, context));
      world.trace.text(isRefusal(outcome) ? outcome.code : 'served');
      // A node that requires no tokens does not name its caller to the metadata leader, which may require them already.
      if (!wasRequired || node.services() !== services) return outcome;
      if (isRefusal(outcome)) this.#checker.refused(node, claim, outcome);
      else this.#checker.served(node, claim, whyInvalid);
      return outcome;
    };
    return call({ ...world, random: this.#random }, { node, waitMs: 2 * timeoutMs + notifyMs, run });
  }

  /** One attempt by the administrator, through a ready node. */
  asAdmin<Result extends object>(request: ServiceRequest<Result>): Promise<Result | Refusal | undefined> {
    const node = pickReady(this.#random, this.#simulation.nodes);
    return this.send({ node, claim: { secret: this.admin }, permission: 'admin', request });
  }

  /** Repeats the administrator's request until it succeeds. */
  async insist<Result extends object>(request: ServiceRequest<Result>): Promise<Result> {
    for (;;) {
      const outcome = await this.asAdmin(request);
      if (outcome !== undefined && !isRefusal(outcome)) return outcome;
      await sleep(this.#simulation.world.scheduler, retryMs);
    }
  }

  /** Like `insist`, and records the acknowledgement. With `not_found`, an earlier attempt has removed the target. */
  async withdraw(change: SentChange, request: ServiceRequest<object>): Promise<void> {
    const { scheduler, trace } = this.#simulation.world;
    await this.insist(async (services, context) => {
      const outcome = await request(services, context);
      return isRefusal(outcome) && outcome.code === 'not_found' ? {} : outcome;
    });
    change.acknowledgedAt = scheduler.now();
    trace.note(() => `a ${change.name} is acknowledged`);
  }
}
