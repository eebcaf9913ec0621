/** A cluster on which tokens were enabled at run time, without auth settings, still requires them after disk loss. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startCluster, type TestNode } from '../../start-cluster.ts';
import { run } from '../../cli/program.ts';

const patience = { timeout: 60_000, interval: 50 };

test('a wiped node and a forced recovery keep tokens required, and the recovery warns of lost revocations', async () => {
  const environment: Record<string, string> = {};
  const cluster = await startCluster({ partitions: 2, environment: () => environment, failover: true });
  onTestFinished(() => cluster.close());
  const [left, wiped, other] = cluster.nodes as [TestNode, TestNode, TestNode];
  const create = async (role: string): Promise<{ id: string; token: string }> => {
    const body = JSON.stringify({ name: role, roles: [role] });
    return (await cluster.request('POST', '/v1/auth/tokens', { body })).json() as { id: string; token: string };
  };
  const read = async (node: TestNode, token: string | null): Promise<number> =>
    (await cluster.request('GET', '/v1/kv/k?route=forward', { node, token })).status;
  const [{ token }, joining, spare] = [await create('admin'), await create('join'), await create('admin')];
  await cluster.request('PUT', '/v1/kv/k?route=forward', { body: 'v' });
  expect((await cluster.request('POST', '/v1/auth/enable', { token })).status).toBe(409);
  expect((await cluster.request('POST', '/v1/auth/enable', { token, body: '{"insecure":true}' })).status).toBe(200);

  environment['FLOTILLA_AUTH_JOIN_TOKEN_FILE'] = join(cluster.dataRoot, 'join.token');
  writeFileSync(environment['FLOTILLA_AUTH_JOIN_TOKEN_FILE'], joining.token);
  await wiped.kill();
  rmSync(wiped.dataDir, { recursive: true });
  const restart = { isDone: false };
  const restarting = wiped.restart().finally(() => (restart.isDone = true));
  const statuses = new Set<number>();
  for (; !restart.isDone; await delay(10)) statuses.add(await read(wiped, null).catch(() => 0));
  await restarting;
  expect(statuses).not.toContain(200);
  await vi.waitFor(
    async () => expect([await read(wiped, null), await read(wiped, token)]).toEqual([401, 200]),
    patience,
  );
  await vi.waitFor(async () => {
    const { replicas } = (await cluster.request('GET', '/v1/cluster/partitions/0', { token })).json() as {
      replicas: { role: string }[];
    };
    expect(replicas.filter(({ role }) => role !== 'learner')).toHaveLength(3);
  }, patience);

  // The survivor misses this revocation.
  await left.kill();
  await vi.waitFor(async () => {
    await cluster.request('DELETE', `/v1/auth/tokens/${spare.id}`, { node: other, token });
    expect(await read(other, spare.token)).toBe(401);
  }, patience);
  await Promise.all([wiped.kill(), other.kill()]);
  const words = ['--data', left.dataDir, '--lost', 'n2,n3', '--unsafe', '--cluster-name-is', 'dev'];
  const recovered = await run(['recover', ...words]);
  expect(recovered).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('REVOKED TOKENS MAY BE VALID') as unknown,
  });
  await left.restart();
  expect(left.stderr()).toContain('that recovery may have restored revoked tokens');
  expect([await read(left, null), await read(left, token), await read(left, spare.token)]).toEqual([401, 200, 200]);
});
