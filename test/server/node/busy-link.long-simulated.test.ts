/** A light caller beside one that fills the link from a follower to the leader, on whole nodes in virtual time. */
import { expect, test } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../src/cluster/routing/requests.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { put } from '../../core/kv/partition.ts';
import { Nodes } from './world.ts';

const requestsMax = 256;
const oneWayMs = 10;

const putOf = (key: string): KvRequest => ({
  type: 'write',
  key: Buffer.from(key),
  body: encodeCommand(put(key, 'v')),
});
const getOf = (key: string): KvRequest => ({ type: 'read', key: Buffer.from(key) });

test.each([
  ['puts', putOf],
  ['gets', getOf],
])('a flood of %s is served in turn, and delays no call of a light client with the same token', async (_, flood) => {
  const nodes = await Nodes.start({
    sockets: true,
    distanceMs: () => oneWayMs,
    settings: { transport: { requestsMax } },
  });
  await nodes.lead('n1');
  await nodes.run(500);
  const send = (client: string, request: KvRequest): Promise<KvOutcome> => {
    nodes.world.scheduler.maySettlePromises();
    const account = { owner: 'token', client, connection: '' };
    const deadlineAt = nodes.node('n2').admin()!.nowMs() + 5000;
    return nodes.node('n2').execute(request, { route: 'forward', hops: 0, deadlineAt, account });
  };
  const quiet = await nodes.done(send('light', putOf('light')));
  const heavy = Promise.all(Array.from({ length: 8 * requestsMax }, (_, n) => send('heavy', flood(`k${n}`))));

  for (const request of [putOf('light'), getOf('light'), putOf('light')]) {
    const { outcome, tookMs } = await nodes.done(send('light', request));
    expect(outcome).toHaveProperty('origin');
    expect(tookMs).toBeLessThan(quiet.tookMs + 2 * oneWayMs);
  }
  expect((await nodes.done(heavy)).outcome.filter((outcome) => !('origin' in outcome))).toHaveLength(0);
});
