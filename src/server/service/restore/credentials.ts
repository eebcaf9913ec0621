/** The part of a restore that concerns roles and tokens, and its warnings for the operator. */
import type { BackupHeader } from '../../../api/backup/format.ts';
import { decodePolicy, idOf, isLiveAdmin, type Policy, type TokenRecord } from '../../../cluster/map/policy.ts';
import type { Clock } from '../../../base/clock.ts';
import type { Principal } from '../access.ts';
import type { AccessControl } from '../auth/access-control.ts';
import type { AuthCall, AuthService } from '../auth/auth-service.ts';
import type { RestorePlan } from '../auth/restore-plan.ts';
import { isRefusal } from '../refusal.ts';
import { RestoreStopped, stepTimeoutMs, stopped } from './steps.ts';

export interface CredentialPorts {
  readonly auth: Pick<AuthService, 'planRestore' | 'restoreCredentials' | 'tokens'>;
  readonly access: Pick<AccessControl, 'required'>;
  readonly clock: Clock;
}

const addThem = 'flotilla restore FILE --credentials-only';

/** Its methods throw `RestoreStopped`, and return warnings. */
export class CredentialRestore {
  readonly #ports: CredentialPorts;
  readonly #principal: Principal;

  constructor(ports: CredentialPorts, principal: Principal) {
    this.#ports = ports;
    this.#principal = principal;
  }

  /** Finds reasons to refuse before the restore closes the cluster. */
  async check(header: BackupHeader): Promise<void> {
    const { auth, access, clock } = this.#ports;
    const plan = await auth.planRestore(savedPolicy(header), this.#call());
    if (isRefusal(plan)) throw new RestoreStopped(plan);
    if (access.required && !plan.merged.tokens.some((token) => isLiveAdmin(token, clock.wallMs()))) {
      throw stopped(
        'change_refused',
        "The backup's revocations would leave this cluster with no admin token. Nothing was changed. Create one with " +
          '"flotilla token create NAME --role admin", and run the restore with it.',
      );
    }
  }

  /**
   * For a caller who has not said whether to restore the roles and tokens. A cluster without tokens locks nobody out, so
   * it goes without them.
   *
   * Safety: a replacement cluster must get the tokens of its applications, and a staging cluster must not.
   */
  async checkNeedsNoChoice(header: BackupHeader): Promise<void> {
    if (!hasCredentials(header) || !(await this.#hasTokens())) return;
    throw stopped(
      'invalid_request',
      'The backup has roles and tokens, and this cluster has tokens of its own. Nothing was changed. Pass ' +
        "--credentials to let the source's tokens work here, or --no-credentials to restore only the keys. In a " +
        'program or a request, set credentials to true or false.',
    );
  }

  async restore(header: BackupHeader): Promise<readonly string[]> {
    const { auth, access } = this.#ports;
    const plan = await auth.restoreCredentials(savedPolicy(header), () => this.#call());
    if (isRefusal(plan)) throw stopped('restore_failed', `The roles and tokens could not be restored. ${plan.detail}`);
    const warnings = plan.ended.map(
      (token) => `The secret of ${named(token)} no longer works, because the source had revoked or replaced it.`,
    );
    if (header.credentials?.bootstrapped === undefined) warnings.push(...unaccountedFor(header, plan));
    if (!access.required && header.credentials?.tokens.length !== 0) {
      warnings.push('This cluster does not require tokens yet. Run "flotilla auth enable".');
    }
    return warnings;
  }

  async skip(header: BackupHeader, { isChosen }: { readonly isChosen: boolean }): Promise<readonly string[]> {
    const { auth, access } = this.#ports;
    if (header.credentials === undefined) {
      if (isChosen || !access.required) return [];
      return [
        "The backup has no roles or tokens, so the source's tokens are refused here, and a bootstrap token that it had " +
          `revoked may be valid. Create them again, or take them from a backup that has them: ${addThem}`,
      ];
    }
    if (!hasCredentials(header)) return [];
    const saved = maybeSavedPolicy(header);
    const plan = saved && (await auth.planRestore(saved, this.#call()));
    const ended = plan === undefined || isRefusal(plan) ? [] : plan.ended;
    return ended.map((token) => `The secret of ${named(token)} works here, but the source had revoked or replaced it.`);
  }

  /** Tokens count before they are required, because authentication may be about to be enabled. */
  async #hasTokens(): Promise<boolean> {
    const { auth, access } = this.#ports;
    if (access.required) return true;
    const tokens = await auth.tokens(this.#call());
    if (isRefusal(tokens)) throw new RestoreStopped(tokens);
    return tokens.length > 0;
  }

  #call(): AuthCall {
    return { principal: this.#principal, deadlineAt: this.#ports.clock.monotonicMs() + stepTimeoutMs };
  }
}

/** False also for the empty lists of a source that used no roles or tokens. */
export function hasCredentials({ credentials }: BackupHeader): boolean {
  if (credentials === undefined) return false;
  const { roles, tokens, bootstrapped = [], revoked = [] } = credentials;
  return [roles, tokens, bootstrapped, revoked].some((list) => list.length > 0);
}

function savedPolicy(header: BackupHeader): Policy {
  if (header.credentials === undefined) {
    throw stopped('invalid_request', 'This backup has no roles or tokens. Restore it without credentials.');
  }
  const saved = maybeSavedPolicy(header);
  if (saved === undefined) throw stopped('invalid_backup', "The backup's roles or tokens are malformed.");
  return saved;
}

function maybeSavedPolicy({ credentials }: BackupHeader): Policy | undefined {
  return decodePolicy({ bootstrapped: [], ...credentials, state: 'disabled' });
}

/** The files of earlier releases do not say which bootstrap tokens their source had revoked. */
function unaccountedFor({ credentials }: BackupHeader, { merged }: RestorePlan): string[] {
  const saved = new Set(credentials?.tokens.map(({ hash }) => hash));
  return merged.tokens
    .filter((token) => merged.bootstrapped.includes(idOf(token)) && !saved.has(token.hash))
    .map(
      (token) => `The backup does not have ${named(token)}, which stays valid. Revoke it if the source had done so.`,
    );
}

function named(token: TokenRecord): string {
  return `token ${idOf(token)} (${token.name})`;
}
