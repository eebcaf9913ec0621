/** Offers `Admin` to protocols. Each call takes a principal and is authorized by its rule, and each change is audited. */
import type { Principal } from './access.ts';
import { adminRules, type Admin, type AdminRule, type Unguarded } from './admin.ts';
import type { AccessControl } from './auth/access-control.ts';
import type { AuditLog } from './auth/audit-log.ts';
import { isRefusal, type Refusal } from './refusal.ts';

/** The id of the metadata group, which protocols report when a cluster change fails. */
export { metadataPartition } from '../../cluster/map/records.ts';

type Guarded = keyof typeof adminRules;
type AdminMutation = (...call: unknown[]) => Promise<{ readonly type: string }>;
type OrRefusal<Result> = Result extends Promise<infer Value> ? Promise<Value | Refusal> | Refusal : Result | Refusal;
type GuardedCalls = {
  readonly [Name in Guarded]: (
    principal: Principal,
    ...call: Parameters<Admin[Name]>
  ) => OrRefusal<ReturnType<Admin[Name]>>;
};

export type GuardedAdmin = Pick<Admin, Unguarded> & GuardedCalls;

export function guardAdmin(admin: Admin, access: AccessControl, audit: AuditLog): GuardedAdmin {
  const guard =
    (name: Guarded) =>
    (principal: Principal, ...call: unknown[]): unknown => {
      const rule = adminRules[name] as AdminRule<AdminMutation>;
      const run = () => (admin[name] as AdminMutation)(...call);
      if (typeof rule === 'string') return access.check(principal, rule, 'cluster.read') ?? run();
      const { permission, dryRun = false, ...change } = rule(...call);
      const refused = access.check(principal, permission, change.action);
      if (refused !== undefined) return refused;
      const actor = access.actorOf(principal);
      return run().then((outcome) => {
        const isDone = outcome.type === 'accepted' || outcome.type === 'finalized';
        // A caller that has to wait repeats its request every second, and changes nothing.
        if (dryRun || outcome.type === 'waiting') return outcome;
        audit.change({ ...change, outcome: isDone ? 'done' : outcome.type, ...actor });
        return outcome;
      });
    };
  const names = Object.keys(adminRules) as Guarded[];
  const calls = Object.fromEntries(names.map((name) => [name, guard(name)])) as GuardedCalls;
  return {
    nodeId: admin.nodeId,
    clusterId: () => admin.clusterId(),
    nowMs: () => admin.nowMs(),
    readiness: (scope) => admin.readiness(scope),
    membersDigest: () => admin.membersDigest(),
    ...calls,
    // Any token may read the ranges and leaders. Key counts and sizes need `monitor`.
    async partitionStatus(principal) {
      const partitions = await calls.partitionStatus(principal);
      if (isRefusal(partitions) || access.holds(principal, 'monitor')) return partitions;
      return partitions.map(({ keys: _keys, bytes: _bytes, ...routing }) => routing);
    },
  };
}
