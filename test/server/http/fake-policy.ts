/** A policy in memory, changed by the real rules, in place of the metadata group. It requires no tokens by default. */
import { KnownTokens } from '../../../src/cluster/auth/known-tokens.ts';
import type { MemberReports } from '../../../src/cluster/auth/members.ts';
import { changePolicy } from '../../../src/cluster/auth/policy-changes.ts';
import type { PolicyChangeResponse, PolicyChangeRequest } from '../../../src/cluster/auth/policy-leader.ts';
import { emptyPolicy, type Policy } from '../../../src/cluster/map/policy.ts';
import { authLimits } from '../../../src/api/limits.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { AuthBackend } from '../../../src/server/service/auth/auth-service.ts';

export class FakePolicy implements AuthBackend {
  required = false;
  policy: Policy = emptyPolicy;
  readonly lastKnown = new KnownTokens(undefined);
  readonly #wallMs: () => number;
  #notify: () => void = () => undefined;

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs;
  }

  current(): Policy {
    return this.policy;
  }

  follow(): void {
    // The copy is always current.
  }

  onChange(notify: () => void): void {
    this.#notify = notify;
  }

  readPolicy(): Promise<Policy> {
    return Promise.resolve(this.policy);
  }

  changePolicy({ change, by }: PolicyChangeRequest): Promise<PolicyChangeResponse> {
    const context = { by, wallMs: this.#wallMs(), bytesMax: authLimits.policyBytesMax };
    const changed = changePolicy(this.policy, change, context);
    if (changed.type === 'refused') return Promise.resolve({ ...changed });
    this.policy = change.type === 'enable' ? { ...changed.policy, state: 'enabled' } : changed.policy;
    this.lastKnown.replace(this.policy.tokens);
    this.required ||= change.type === 'enable';
    this.#notify();
    return Promise.resolve({ type: 'changed', created: changed.created });
  }

  syncMembers(): Promise<MemberReports> {
    const { required } = this;
    return Promise.resolve(new Map([['n1' as NodeId, { required, promised: required, plaintext: [] }]]));
  }
}
