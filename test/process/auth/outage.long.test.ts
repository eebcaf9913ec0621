/** What the one survivor of a secure cluster still serves, before and after it restarts. */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { newToken } from '../../../src/api/tokens.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { run } from '../../cli/program.ts';

let cluster: SecureTestCluster;
const tokens = { admin: '', monitor: '', join: '', revoked: '', expired: '', unknown: newToken() };
let expiringId: string;

async function createToken(role: string, ttl?: string): Promise<{ id: string; token: string }> {
  const body = JSON.stringify({ name: role, roles: [role], ttl });
  const response = await cluster.request('POST', '/v1/auth/tokens', { body });
  expect(response.status).toBe(201);
  return response.json() as { id: string; token: string };
}

async function statusOf(token: keyof typeof tokens, target: string, method = 'GET'): Promise<number> {
  return (await cluster.request(method, target, { token: tokens[token] })).status;
}

beforeAll(async () => {
  const settings = { auth: { policyMaxAgeMs: 5000 } };
  cluster = await startCluster({ secure: true, partitions: 3, settings, failover: true });
  tokens.admin = cluster.token;
  ({ token: tokens.monitor, id: expiringId } = await createToken('monitor', '1d'));
  tokens.join = (await createToken('join')).token;
  const revoked = await createToken('monitor');
  tokens.revoked = revoked.token;
  tokens.expired = (await createToken('monitor', '1ms')).token;
  await cluster.request('DELETE', `/v1/auth/tokens/${revoked.id}`);
  await Promise.all(cluster.nodes.slice(1).map((node) => node.kill()));
});
afterAll(() => cluster.close());

describe.each(['that keeps running', 'that restarts'])('without a quorum, a node %s', (kind) => {
  beforeAll(async () => {
    if (kind === 'that restarts') {
      await cluster.nodes[0]!.kill();
      // It never becomes ready, and fails when the cluster closes.
      cluster.nodes[0]!.restart().catch(() => undefined);
    }
    const self = async (): Promise<string> => (await cluster.request('GET', '/v1/auth/self')).text();
    await vi.waitFor(async () => expect(await self()).toContain('auth_unavailable'), 90_000);
  });

  test('serves status and metrics to the tokens that it last knew, by their roles', async () => {
    const cluster = '/v1/cluster';
    const forMonitors = ['/metrics', '/dashboard', `${cluster}/stats`, `${cluster}/events`, `${cluster}/partitions/0`];
    for (const target of [cluster, `${cluster}/partitions`, ...forMonitors]) {
      const seen: Record<string, number> = {};
      for (const token of Object.keys(tokens) as (keyof typeof tokens)[]) seen[token] = await statusOf(token, target);
      const join = forMonitors.includes(target) ? 403 : 200;
      expect(seen, target).toEqual({ admin: 200, monitor: 200, join, revoked: 503, expired: 401, unknown: 503 });
    }
  });

  test('lets status and doctor name the missing nodes', async () => {
    const access = ['--server', cluster.nodes[0]!.url, '--ca', 'ca.pem', '--timeout', '60s'];
    const options = { environment: { FLOTILLA_TOKEN: tokens.monitor }, cwd: cluster.dataRoot };
    const stdoutOf = async (command: string): Promise<string> => (await run([command, ...access], options)).stdout;
    await expect.poll(() => stdoutOf('status'), { timeout: 60_000 }).toContain('n2, n3 are unreachable');
    expect(await stdoutOf('doctor')).toMatch(
      new RegExp(`n2 is down.*n3 is down.*no leader in .*WARN +tokens +token ${expiringId} expires in 23 hours`, 's'),
    );
  });

  test('reports when tokens expire', async () => {
    const series = (await cluster.request('GET', '/metrics')).text().match(/^flotilla_auth_token_expiry.*/gm);
    expect(series).toEqual([expect.stringContaining(`_timestamp_seconds{token_id="${expiringId}"} `)]);
  });

  test.each([
    ['GET', '/v1/kv/a?consistency=stale'],
    ['GET', '/v1/kv?prefix=a'],
    ['GET', '/v1/locks'],
    ['GET', '/v1/leases'],
    ['GET', '/v1/backup'],
    ['GET', '/v1/auth/tokens'],
    ['POST', '/v1/cluster/rebalance'],
  ])('refuses %s %s even to an administrator', async (method, target) => {
    expect((await cluster.request(method, target)).json()).toMatchObject({ code: 'auth_unavailable' });
  });
});
