/** Gives the nodes of a run their settings and ports for authentication. */
import { newToken, tokenHash, type SecretBytes } from '../../../../../src/api/tokens.ts';
import type { AuthConfig } from '../../../../../src/config/config.ts';
import { principalOf, type Principal } from '../../../../../src/server/service/access.ts';
import type { AccessControl } from '../../../../../src/server/service/auth/access-control.ts';
import type { Random } from '../../random.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { longestRoundTripMs } from '../../zones.ts';

export interface SecuredNodes {
  readonly config: AuthConfig;
  /** The bootstrap tokens. */
  readonly adminToken: string;
  readonly joinToken: string;
}

/** The address of this protocol's clients. */
const checkedAddress = 'token holder';
/** A confirmation takes three round trips, and must not be too old on arrival. */
const confirmationTrips = 6;

export function checkedPrincipal(token: string | undefined): Principal {
  return principalOf(token, checkedAddress);
}

/** Most runs require tokens from the start, and have a maximum age that the faults outlast. */
export function secureNodes({ world, swarm, nodes }: Simulation, random: Random): SecuredNodes {
  const secrets = random.stream('token secrets');
  const secretBytes: SecretBytes = (count) => Buffer.from(secrets.hex(2 * count), 'hex');
  const adminToken = newToken(secretBytes);
  const joinToken = newToken(secretBytes);
  const shortAgeMs = Math.ceil(random.magnitude(1500, 6000) + confirmationTrips * longestRoundTripMs(swarm));
  const config: AuthConfig = {
    ...world.config.auth,
    required: random.chance(0.7),
    bootstrapTokenHash: tokenHash(adminToken),
    bootstrapJoinTokenHash: tokenHash(joinToken),
    allowStalePolicy: random.chance(0.1),
    ...(random.chance(0.85) && { policyMaxAgeMs: shortAgeMs }),
  };
  for (const node of nodes) {
    const { disk } = node;
    const knownTokens = {
      load: (): unknown => disk.knownTokens,
      save: (tokens: readonly object[]): void => void (disk.knownTokens = tokens),
    };
    node.startHooks.push({
      parts: (parts) => ({ config: { ...parts.config, auth: config }, knownTokens, secretBytes }),
      composed: ({ services }) => exemptOtherClients(services.access),
    });
  }
  return { config, adminToken, joinToken };
}

/** The other clients of the simulation have no tokens, and behave as they do in an open cluster. */
function exemptOtherClients(access: AccessControl): void {
  const { authorize } = access;
  const checkAndCount = access.checkAndCount.bind(access);
  const check = access.check.bind(access);
  const holds = access.holds.bind(access);
  const isExempt = ({ address }: Principal): boolean => address !== checkedAddress;
  Object.assign<AccessControl, Partial<AccessControl>>(access, {
    authorize: (principal, ...rest) => (isExempt(principal) ? undefined : authorize(principal, ...rest)),
    checkAndCount: (principal, ...rest) => (isExempt(principal) ? undefined : checkAndCount(principal, ...rest)),
    check: (principal, ...rest) => (isExempt(principal) ? undefined : check(principal, ...rest)),
    holds: (principal, ...rest) => isExempt(principal) || holds(principal, ...rest),
  });
}
