/** A request for each feature that puts a new kind of command into a log. None needs a key of another client. */
import { sessionId, sessionKey } from '../../../../api/session-keys.ts';
import { featureLevels, type Feature } from '../../../../base/feature-levels.ts';
import type { Operation } from '../../../../core/kv/commands/table.ts';
import { unconditional } from '../../../../core/kv/types.ts';
import type { KvService } from '../../../../server/service/kv-service.ts';
import type { RequestMemory } from '../../../../server/service/memory-budget.ts';
import { isRefusal } from '../../../../server/service/refusal.ts';
import type { Random } from '../../random.ts';
import { clientContext } from '../../workload/context.ts';
import { expiringIssueTimeMax } from '../../workload/sessions.ts';

export interface FeatureRequest {
  readonly feature: Feature;
  /** Resolves with whether the request was refused for its level. */
  readonly run: (kv: KvService, memory: RequestMemory) => Promise<boolean>;
}

export const requestTimeoutMs = 1000;

const head = { key: Buffer.from('feature-0'), ttlMs: 0, conditions: unconditional };
const put = { type: 'put', ...head, value: Buffer.from('1'), contentType: '' } as const;
const increment = { type: 'increment', ...head, by: 1n } as const;
const operations: readonly (readonly [Feature, Operation])[] = [
  ['increment', increment],
  ['touch', { type: 'touch', ...head, ttlMs: 3_600_000 }],
  ['keepTtl', { ...put, keepTtl: true }],
  ['keepLease', { ...put, keepLease: true }],
  ['incrementKeepLease', { ...increment, keepLease: true }],
];

/** It prefers the features above `level`, if it has any. */
export function drawFeatureRequest(random: Random, level: number): FeatureRequest {
  const context = clientContext(requestTimeoutMs);
  const transact = (kv: KvService, then: readonly Operation[], idempotencyKey?: string): Promise<object> =>
    kv.transaction({ type: 'transaction', compare: [], then, otherwise: [] }, { ...context, idempotencyKey });
  const request = (
    feature: Feature,
    send: (kv: KvService, memory: RequestMemory) => Promise<object>,
  ): FeatureRequest => ({
    feature,
    run: (kv, memory) =>
      send(kv, memory).then((outcome) => isRefusal(outcome) && outcome.code === 'feature_not_enabled'),
  });
  const isBatch = random.chance(0.5);
  const session = sessionId(expiringIssueTimeMax + 2, Buffer.from(random.hex(20), 'hex'));
  const spread = [0, 1, 2].map((number) => ({ ...put, key: Buffer.from(`feature-${number}`) }));
  const requests = [
    ...operations.map(([feature, operation]) =>
      request(feature, (kv, memory) => (isBatch ? kv.batch([operation], context, memory) : transact(kv, [operation]))),
    ),
    request('sessions', (kv) => transact(kv, [put], sessionKey(session, 0, 1))),
    request('leases', (kv) => kv.leases.grant({ ttlMs: 1000 }, context)),
    // Below this level it commits in three rounds, or not at all.
    request('twoRoundCommit', (kv) => transact(kv, spread)),
  ];
  const newer = requests.filter(({ feature }) => featureLevels[feature] > level);
  return random.pick(newer.length > 0 ? newer : requests);
}
