/** Which node a command contacts when no server is given. */
import { afterEach, expect, it } from 'vitest';
import { chooseServer, otherDevServers } from '../../src/cli/session/default-server.ts';
import { addressOf } from '../client/support/reused-address.ts';
import { useFakeTimersInSteps } from '../client/support/stepped-clock.ts';
import { ok, startStub, type StubNode } from '../client/support/stub-node.ts';
import { closeAll } from '../client/watch/watch-stub.ts';

const stubs: StubNode[] = [];
afterEach(async () => {
  for (const stub of stubs.splice(0)) await stub.close();
});

async function nodeListing(...members: string[]): Promise<StubNode> {
  const nodes = members.map((http) => ({ http }));
  const stub = await startStub(({ url }) => ok(url.pathname === '/v1/cluster' ? { nodes } : []));
  stubs.push(stub);
  return stub;
}

it('prefers the first node, then a member of its cluster, and never another cluster', async () => {
  useFakeTimersInSteps();
  const first = await nodeListing();
  const [stranger, member] = [await nodeListing(), await nodeListing(first.url)];
  const { host } = new URL(first.url);
  expect(await chooseServer(host, [stranger.url, member.url], 30_000)).toBe(host);
  expect(member.requests).toEqual([]);
  await first.close();
  expect(await chooseServer(host, [stranger.url, member.url], 30_000)).toBe(member.url);
  expect(await chooseServer(host, [stranger.url], 30_000)).toBe(host);
});

it('covers a development cluster of seven nodes', () => {
  expect(otherDevServers('127.0.0.1:7001')).toEqual([2, 3, 4, 5, 6, 7].map((node) => `127.0.0.1:700${node}`));
});

it('leaves a first node that is frozen', async () => {
  const frozen = await addressOf(() => undefined);
  const member = await nodeListing(frozen.url);
  const { host } = new URL(frozen.url);
  expect(await chooseServer(host, [member.url], 30_000)).toBe(member.url);
  expect(await chooseServer(host, [], 30_000)).toBe(host);
  await closeAll();
});
