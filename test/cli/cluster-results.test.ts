/** A command does not report success for a change or a listing that is incomplete. */
import { expect, it, onTestFinished } from 'vitest';
import { ok, refusal, startStub } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';
import { clusterBody } from './status-bodies.ts';

/** `bodies` has the responses for each path. The last one is repeated. */
async function flotilla(line: string, bodies: Readonly<Record<string, object[]>>) {
  const node = await startStub(({ url }) => {
    const list = bodies[url.pathname] ?? [];
    const body = list.length > 1 ? list.shift() : list[0];
    return body === undefined ? refusal('forbidden') : ok(body);
  });
  onTestFinished(() => node.close());
  return runInProcess(line.split(' '), { environment: { FLOTILLA_SERVER: node.url } });
}

function statuses(...statesOfN3: string[]): Record<string, object[]> {
  const cluster = clusterBody({});
  const partitions = statesOfN3.map((third) => {
    const replicas = ['ok', 'ok', third].map((state, at) => ({ nodeId: `n${at + 1}`, role: 'follower', state }));
    return [{ id: 1, range: [0, 1], leader: 'n1', replicas }];
  });
  return { '/v1/cluster': [cluster], '/v1/cluster/partitions': partitions };
}

it('replicas does not count a replica whose node is down', async () => {
  expect((await flotilla('replicas', statuses('unreachable'))).stdout).toBe(
    'replication factor: target 3, achieved 2; n3 is down or not in sync\n',
  );
});

it('replicas --wait waits for that replica', async () => {
  const { code, stdout } = await flotilla('replicas --wait', statuses('unreachable', 'ok'));
  expect([code, stdout]).toEqual([0, 'replication factor: target 3, achieved 3\n']);
});

it('lease get --keys fails if it cannot list all keys', async () => {
  const lease = { id: '1-1-1', ttlMs: 1000, remainingMs: 500, keys: [], moreKeys: true };
  expect(await flotilla('lease get 1-1-1 --keys', { '/v1/leases/1-1-1': [lease] })).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('more keys than are listed') as unknown,
  });
});
