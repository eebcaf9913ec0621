/** When a watch moves to the node that a bookmark names, against scripted nodes. */
import type { ServerResponse } from 'node:http';
import { performance } from 'node:perf_hooks';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { fixDistances } from '../support/fixed-distances.ts';
import {
  bookmark,
  ok,
  put,
  refusal,
  startStub,
  type Script,
  type StubNode,
  type StubStream,
} from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from './watch-stub.ts';

afterEach(closeAll);

const send = (response: ServerResponse, ...lines: object[]) =>
  response.write(lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
const hint = (cursor: string) => ({ ...bookmark(cursor), leader: 'leader' });

function streamWith(load: string, ...lines: object[]): StubStream {
  const headers = { 'Flotilla-Node': 'stub', 'Flotilla-Watch-Load': load };
  return (response) => void send(response.writeHead(200, headers), ...lines);
}

/** A watch at a follower, in a store that knows the leader's address. `atLeader` responds to a watch there. */
async function atFollower(atLeader: ReturnType<Script>) {
  let nowMs = performance.now();
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  const streams: ServerResponse[] = [];
  const nodeWith = (onWatch: () => ReturnType<Script>) =>
    startStub(({ url }) => {
      if (url.pathname === '/v1/watch') return onWatch();
      if (url.pathname !== '/v1/cluster') return ok([{ id: 1, range: [0, 1], leader: 'leader', term: 3 }]);
      return ok({ nodes: [{ nodeId: 'leader', http: leader.url, state: 'up' }] });
    });
  const leader: StubNode = await nodeWith(() => atLeader);
  const follower = await nodeWith(() => (response) => {
    streams.push(response);
    streamWith('low', bookmark('c0'))(response);
  });
  toClose.push(leader, follower);
  const store = storeOf([follower.url, leader.url], { timeoutMs: 30_000 });
  const events = store.watch({ key: 'k', bookmarks: true })[Symbol.asyncIterator]();
  const next = async () => ((await events.next()).value as { cursor: string }).cursor;
  await next();
  await expect.poll(() => follower.requests.length).toBe(3);
  // This round trip ends after the responses with the map have arrived.
  await store.status();
  const moves = () =>
    leader.requests.filter(({ url }) => url.pathname === '/v1/watch').map(({ headers }) => headers['last-event-id']);
  return { store, leader, old: streams[0]!, next, moves, pass: (ms: number) => (nowMs += ms) };
}

it('stays at first, and then continues at the leader from the bookmark, without the rest of the old stream', async () => {
  const { old, next, moves, pass } = await atFollower(streamWith('low', bookmark('c3'), put('k', 'v', 'new')));
  send(old, hint('c1'), put('k', 'v', 'c2'));
  expect([await next(), await next(), moves()]).toEqual(['c1', 'c2', []]);
  pass(2500);
  send(old, hint('c3'), put('k', 'v', 'old'));
  expect([await next(), await next(), moves()]).toEqual(['c3', 'new', ['c3']]);
  await expect.poll(() => old.closed).toBe(true);
});

it.each([
  ['is crowded', streamWith('high', bookmark('c1'), put('k', 'v', 'new'))],
  ['is overloaded', refusal('overloaded')],
  ['no longer has the cursor', refusal('cursor_expired')],
  ['breaks the connection', undefined],
])('continues where it is if the leader %s, and does not ask again soon', async (_, atLeader) => {
  const { old, next, moves, pass } = await atFollower(atLeader);
  pass(2500);
  send(old, hint('c1'), put('k', 'v', 'c2'), hint('c3'), put('k', 'v', 'c4'));
  expect([await next(), await next(), await next(), await next(), moves()]).toEqual(['c1', 'c2', 'c3', 'c4', ['c1']]);
  pass(11_000);
  send(old, hint('c5'), put('k', 'v', 'c6'));
  expect([await next(), await next(), moves()]).toEqual(['c5', 'c6', ['c1', 'c5']]);
});

const quieter = (cursor: string) => ({ ...bookmark(cursor), quieter: 'leader' });

it('continues at a quieter node from the bookmark, even if that one is crowded too', async () => {
  const { old, next, moves, pass } = await atFollower(streamWith('high', bookmark('c1'), put('k', 'v', 'new')));
  fixDistances();
  pass(2500);
  send(old, quieter('c1'), put('k', 'v', 'old'));
  expect([await next(), await next(), moves()]).toEqual(['c1', 'new', ['c1']]);
  await expect.poll(() => old.closed).toBe(true);
});

it.each([
  ['moves if a quieter node proves to be near within two more bookmarks', 'c3', ['c3']],
  ['stays if a quieter node is much farther', 'c4', []],
])('%s', async (_, nearAt, expected) => {
  const { leader, old, next, moves, pass } = await atFollower(refusal('overloaded'));
  let leaderMs = 80;
  fixDistances((url) => (url === leader.url ? leaderMs : 1));
  pass(2500);
  send(old, quieter('c1'), ...['c2', 'c3', 'c4', 'c5'].map(bookmark));
  for (let cursor = ''; cursor !== 'c5'; cursor = await next()) if (cursor === nearAt) leaderMs = 1;
  expect(moves()).toEqual(expected);
});

it.each([1, 9])('a crowded leader shares many watches with a node at %d ms', async (ms) => {
  const { store, leader, moves } = await atFollower(streamWith('high', bookmark('c0')));
  fixDistances((url) => (url === leader.url ? 1 : ms));
  for (let count = 0; count < 9; count += 1)
    await store.watch({ key: 'k', bookmarks: true })[Symbol.asyncIterator]().next();
  expect(moves()).toHaveLength(5);
});
