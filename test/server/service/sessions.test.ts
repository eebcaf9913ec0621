/** A transaction at a further position of a session request, which nodes of an earlier version record elsewhere. */
import { expect, test } from 'vitest';
import { positionKey, sessionId, sessionKey } from '../../../src/api/session-keys.ts';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import type { RequestContext } from '../../../src/server/service/context.ts';
import { withBoundedSession } from '../../../src/server/service/sessions.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { increment } from '../../core/kv/partition.ts';
import { keyThat } from '../../core/kv/split-partition.ts';
import { done, p1, p2, scriptedPorts, unknown } from './scripted-ports.ts';

const key = positionKey(sessionKey(sessionId(1000, Buffer.alloc(10)), 0, 1), 3);
const transaction: TransactionCommand = { type: 'transaction', compare: [], then: [increment('n')], otherwise: [] };

/** The idempotency keys under which the transaction runs, if the attempt to fill its position has this outcome. */
async function keysAfter(filled: KvOutcome, requestKey = key): Promise<unknown[]> {
  const keys: unknown[] = [];
  const run = ({ idempotencyKey }: RequestContext) => Promise.resolve(keys.push(idempotencyKey));
  const ports = scriptedPorts(() => filled);
  await withBoundedSession(ports, transaction, clientContext(5000, requestKey), run);
  return keys;
}

test('it runs in a session of its own once its position is filled', async () => {
  const keys = await keysAfter(done({ type: 'transaction', succeeded: true, results: [] }));
  expect(keys).toHaveLength(1);
  expect(keys).not.toContain(key);
});

test('it runs at the position itself if that is taken, because an earlier version may have applied it there', async () => {
  expect(await keysAfter(done({ type: 'key_reused' }))).toEqual([key]);
});

test('it does not run while its position may be empty', async () => {
  expect(await keysAfter(unknown)).toEqual([]);
  expect(await keysAfter(done({ type: 'session_expired' }))).toEqual([]);
});

test('no two positions, slots or requests share a key', async () => {
  const id = sessionId(1000, Buffer.alloc(10));
  const others = [
    positionKey(sessionKey(id, 0, 1), 4),
    positionKey(sessionKey(id, 1, 1), 3),
    positionKey(sessionKey(id, 0, 2), 3),
  ];
  const filled = done({ type: 'transaction', succeeded: true, results: [] });
  const keys = await Promise.all([key, ...others].map((one) => keysAfter(filled, one)));
  expect(new Set(keys.flat()).size).toBe(4);
});

test('its position is filled in the partition of its lowest hash, where an earlier version records it', async () => {
  const lowest = keyThat('stays');
  const then = [keyThat('moves', 'a'), lowest, keyThat('moves', 'z')].map((name) => increment(name));
  const requests: unknown[] = [];
  const ports = scriptedPorts(
    (request) => {
      requests.push(request);
      return unknown;
    },
    { partitionOf: (name) => (Buffer.from(name).toString() === lowest ? p1 : p2) },
  );
  await withBoundedSession(ports, { ...transaction, then }, clientContext(5000, key), () => Promise.resolve());
  expect(requests).toMatchObject([{ partition: p1 }]);
});
