/** A node of an earlier version refuses an option that it does not know as an invalid request, and names it. */
import { FlotillaError } from '../flotilla-error.ts';

const upgrade = 'Upgrade every node, then run "flotilla upgrade finalize".';

/** What the node says, and what it lacks. */
const explanations: readonly (readonly [RegExp, string])[] = [
  [/query parameter "delimiter/, 'that cannot list folders. Upgrade it, or scan without a delimiter.'],
  [/query parameter "metadata/, 'whose scans have no metadata. Upgrade it, or read the keys with getMany.'],
  [/query parameter "mark"|field: ranges\b/, `that cannot compare ranges. ${upgrade}`],
  [/support only consistency=linearizable\.$/, `that has no snapshot scans. ${upgrade}`],
  [/parameter "keep_lease"|field: \S*keepLease/, `that cannot keep a key's lease. ${upgrade}`],
];

/** Rethrows the error of a call, as `feature_not_enabled` if the node is too old for one of its options. */
export function explainOldNode(error: unknown): never {
  if (!(error instanceof FlotillaError) || error.code !== 'invalid_request') throw error;
  const [, lack] = explanations.find(([refusal]) => refusal.test(error.detail)) ?? [];
  if (lack === undefined) throw error;
  const { outcome, idempotencyKey } = error;
  const detail = `The node runs an older version ${lack}`;
  throw new FlotillaError({
    code: 'feature_not_enabled',
    detail,
    outcome,
    retryable: false,
    idempotencyKey,
    cause: error,
  });
}
