/** A lock is granted from a leader's own state only if that leadership has also served the request. */
import { describe, expect, test } from 'vitest';
import type { Origin } from '../../../../src/cluster/replica/outcomes.ts';
import type { ServicePorts } from '../../../../src/server/service/backend.ts';
import { ContenderSteps } from '../../../../src/server/service/locks/contender.ts';
import { started } from '../../node/backup-world.ts';
import { backendOf, depose, serviceWith } from '../../node/deposed-world.ts';
import { context, start } from '../../node/lock-world.ts';

test('a lock that is held is not granted because a deposed leader shows it free', async () => {
  const { nodes, kv, done } = await start();
  await depose(nodes);
  const request = { name: 'l', lease: { ttlMs: 60_000 }, value: Buffer.alloc(0), waitMs: 0, stay: false };
  expect(await done(kv('n3').locks.acquire(request, context))).toMatchObject({ type: 'granted' });
  let tentativeReads = 0;
  // The node's own state is that of n1, while its writes and its linearizable reads reach the new leader.
  const outdated = serviceWith(nodes, 'n2', {
    leads: () => true,
    execute: (sent, options) => {
      const isTentativeRead = sent.type === 'range' && sent.isTentative === true;
      if (isTentativeRead) tentativeReads += 1;
      const at = isTentativeRead ? 'n1' : 'n2';
      return started(nodes, at, backendOf(nodes, at).execute(sent, options));
    },
  });
  const outcome = await done(started(nodes, 'n2', outdated.locks.acquire(request, context)));
  expect([outcome, tentativeReads]).toMatchObject([{ code: 'lock_held' }, 2]);
});

describe("the node's own state", () => {
  const origin = { partition: 1, term: 2, nodeId: 'n1' } as Origin;
  const id = { home: 1, revision: 4 };
  const place = { key: Buffer.from('locks/{l}/1-4'), revision: 5 };
  const header = { revision: 5, generation: 1 };
  const lease = { state: 'active', expiresAt: 2000, ttlMs: 1000, owner: '' };
  const current = { origin, header, lease, revision: 7, generation: 1, logTime: 1500 };

  /** `origin` applies the contender's key, which is first from revision 7 on. */
  async function confirm(state: object, home = id.home) {
    const result = { type: 'transaction', succeeded: true, results: [{ type: 'put', revision: place.revision }] };
    const backend = { execute: () => Promise.resolve({ type: 'done', origin, result }), appliedRead: () => state };
    const contender = new ContenderSteps({ backend } as unknown as ServicePorts, place.key, () => 0);
    expect(contender.confirmLocally(place, id, 7), 'before any leader has served it').toBeUndefined();
    await contender.enqueue(id, Buffer.alloc(0), undefined);
    return contender.confirmLocally(place, { ...id, home }, 7);
  }

  test('confirms a place', async () => {
    expect(await confirm(current)).toMatchObject({ id, remainingMs: 500 });
  });

  test.each<[string, object]>([
    ['is of another term', { origin: { ...origin, term: 1 } }],
    ['is of another node', { origin: { ...origin, nodeId: 'n2' } }],
    ['is older than the release of the earlier contender', { revision: 6 }],
    ['lacks the key', { header: undefined }],
    ['has another revision of the key', { header: { ...header, revision: 6 } }],
    ['is of a later generation than the key', { generation: 2 }],
    ['lacks the lease', { lease: undefined }],
    ['has ended the lease', { lease: { ...lease, state: 'ended' } }],
    ['has reached the deadline of the lease', { logTime: 2000 }],
  ])('confirms nothing if it %s', async (_, change) => {
    expect(await confirm({ ...current, ...change })).toBeUndefined();
  });

  test('confirms nothing about a lease of another partition', async () => {
    expect(await confirm(current, 2)).toBeUndefined();
    expect(await confirm({ ...current, origin: { ...origin, partition: 2 } }, 2)).toBeUndefined();
  });
});
