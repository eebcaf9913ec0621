/** The map is fetched on pooled connections, which a node or a proxy may have just closed. */
import { expect, it, vi } from 'vitest';
import { failureOf } from '../../../src/client/http/exchange.ts';
import { MapLoader } from '../../../src/client/routing/map-loader.ts';

const lost = failureOf('connection lost');
const lostOnReuse = { ...lost, onReusedConnection: true };

/** Loads the map once. The requests for the member list fail with `failures` before one succeeds. */
async function load(failures: unknown[]) {
  const send = vi.fn(({ path }: { path: string }) => {
    const failure = path === '/v1/cluster' ? failures.shift() : undefined;
    const body = Buffer.from(path === '/v1/cluster' ? '{"nodes":[]}' : '[]');
    return Promise.resolve(failure ?? { type: 'answer', status: 200, headers: {}, body });
  });
  const setMap = vi.fn();
  const parts = {
    exchanger: { connections: { take: () => Promise.resolve(true) } },
    pin: { send },
    guard: { setMembers: vi.fn() },
    nodes: { replaceLearned: vi.fn() },
    leaders: { setMap },
    nowMs: () => 0,
  };
  await new MapLoader(parts as never).maybeLoad('http://n1');
  const attempts = send.mock.calls.filter(([{ path }]) => path === '/v1/cluster').length;
  return { attempts, hasMap: setMap.mock.calls.length === 1 };
}

it('repeats a request that was lost on a reused connection', async () => {
  expect(await load([lostOnReuse, lostOnReuse])).toEqual({ attempts: 3, hasMap: true });
});

it('gives up on a new connection that fails, and on a server that breaks every reused one', async () => {
  expect(await load([lost])).toEqual({ attempts: 1, hasMap: false });
  expect(await load(Array.from({ length: 10 }, () => lostOnReuse))).toEqual({ attempts: 4, hasMap: false });
});
