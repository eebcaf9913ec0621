/** Refusals that arise after a request has begun. */
import { expect, test } from 'vitest';
import { anonymous } from '../../../../src/server/service/access.ts';
import { Diagnosis } from '../../../../src/server/service/diagnosis/diagnosis.ts';
import { refusal, type Refusal } from '../../../../src/server/service/refusal.ts';

function diagnosisWith(check: () => Refusal | undefined) {
  const keyChanges = { read: () => Promise.resolve({ changes: [], more: false, horizons: [] }) };
  const kv = { clock: { monotonicMs: () => 0 } };
  return new Diagnosis({ kv, keyChanges, access: { check }, peers: () => [] } as never);
}

test('a token that is revoked during a search gets no changes', async () => {
  const token: { refusal?: Refusal } = {};
  const context = { principal: anonymous, timeoutMs: 1000, idempotencyKey: undefined };
  const report = diagnosisWith(() => token.refusal).changes({} as never, context);
  token.refusal = refusal('unauthenticated', 'revoked');
  expect(await report).toBe(token.refusal);
});

test('a batch that runs out of memory counts as overloaded, which is logged', () => {
  const usage = diagnosisWith(() => undefined).usageOf({ tokenId: '', address: 'local', client: '' });
  usage.failed('out_of_memory');
  expect(usage.refusal).toBe('overloaded');
});
