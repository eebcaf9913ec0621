/** Dispatch of peer requests, and the replies of a node that is shutting down. */
import { expect, test } from 'vitest';
import { statusRpc } from '../../../src/cluster/admin/status.ts';
import { transferRpc } from '../../../src/cluster/admin/transfer-messages.ts';
import { forwardRpc } from '../../../src/cluster/routing/forwarding.ts';
import type { PartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { call, tryCall, type Caller, type Rpc } from '../../../src/network/rpc/rpc.ts';
import { RpcServer } from '../../../src/network/rpc/server.ts';
import {
  digestBeginRpc,
  digestDiffersRpc,
  digestEndRpc,
  digestResultRpc,
} from '../../../src/cluster/scrub/digest-messages.ts';
import { changesRpc } from '../../../src/server/service/watch/changes-messages.ts';
import { snapshotBeginRpc, snapshotChunkRpc, snapshotEndRpc } from '../../../src/cluster/snapshot/snapshot-messages.ts';

const n2 = 'n2' as NodeId;

/** Numbers travel as text, so a codec that is skipped shows. */
const doubleRpc: Rpc<number, number> = {
  name: 'double',
  encodeRequest: String,
  decodeRequest: decodeNumber,
  encodeResponse: String,
  decodeResponse: decodeNumber,
};

function decodeNumber(payload: unknown): number | undefined {
  return typeof payload === 'string' ? Number(payload) : undefined;
}

function connectedTo(server: RpcServer): Caller {
  return { request: (_to, kind, payload, _timeoutMs, lane = 'main') => server.onRequest(n2, kind, payload, lane) };
}

async function isSettled(promise: Promise<unknown>): Promise<boolean> {
  let settled = false;
  void promise.then(() => (settled = true));
  await new Promise((resolve) => setImmediate(resolve));
  return settled;
}

test('a call passes through the codecs in both directions', async () => {
  const server = new RpcServer();
  server.register(doubleRpc, (number, from) => (from === n2 ? 2 * number : 0));
  expect(await call(connectedTo(server), n2, doubleRpc, 21, 100)).toBe(42);
});

test('a malformed request never reaches the handler, and its reply is no response', async () => {
  const server = new RpcServer();
  server.register(doubleRpc, () => expect.unreachable());
  expect(await server.onRequest(n2, 'double', 21, 'main')).toEqual({ type: 'malformed' });
  expect(await call(connectedTo(server), n2, { ...doubleRpc, encodeRequest: Number }, 21, 100)).toBeUndefined();
});

test('an unknown kind fails, and is no longer in flight', async () => {
  const server = new RpcServer();
  const unknown = call(connectedTo(server), n2, doubleRpc, 1, 100);
  const drained = server.drain();
  await expect(unknown).rejects.toThrow('unknown request kind "double"');
  await drained;
  expect(await tryCall(connectedTo(server), n2, doubleRpc, 1, 100)).toBeUndefined();
});

test('a name can be registered only once', () => {
  const server = new RpcServer();
  server.register(doubleRpc, () => 1);
  expect(() => server.register(doubleRpc, () => 2)).toThrow('double is registered twice');
});

test('bulk calls are served on either lane, and other calls only on the main lane', async () => {
  const server = new RpcServer();
  server.register(doubleRpc, () => expect.unreachable());
  server.register({ ...doubleRpc, name: 'large', lane: 'bulk' }, (number) => number);
  for (const lane of ['main', 'bulk'] as const) expect(await server.onRequest(n2, 'large', '1', lane)).toBe('1');
  for (const kind of ['double', 'sing']) {
    await expect(server.onRequest(n2, kind, '1', 'bulk')).rejects.toThrow(`not "${kind}"`);
  }
});

test('an idle server is drained at once', async () => {
  expect(await isSettled(new RpcServer().drain())).toBe(true);
});

test('a server is drained once every request in flight has its response', async () => {
  const server = new RpcServer();
  const pending: ((response: number) => void)[] = [];
  server.register(doubleRpc, () => new Promise((resolve) => pending.push(resolve)));
  const [one, other] = ['1', '2'].map((payload) => server.onRequest(n2, 'double', payload, 'main'));
  const drained = server.drain();
  pending[0]?.(2);
  expect(await one).toBe('2');
  expect(await isSettled(drained)).toBe(false);
  pending[1]?.(4);
  expect(await other).toBe('4');
  expect(await isSettled(drained)).toBe(true);
});

/** What a valid request gets before and during a shutdown. */
async function replies<Request, Response>(rpc: Rpc<Request, Response>): Promise<unknown[]> {
  const server = new RpcServer();
  const request = { partition: 1 } as Request;
  server.register({ ...rpc, decodeRequest: () => request }, () => Promise.reject(new Error('handled')));
  const send = (): Promise<unknown> => server.onRequest(n2, rpc.name, null, 'main').catch(() => 'handled');
  const before = await send();
  await server.drain();
  return [before, await send()];
}

test('a stopping node starts no work for its peers', async () => {
  const refused = ['handled', { type: 'refused', reason: 'the node is shutting down' }];
  expect(await replies(forwardRpc({} as PartitionMap))).toEqual(['handled', { type: 'shutting_down' }]);
  expect(await replies(transferRpc)).toEqual(['handled', { type: 'not_leader', partition: 1, hint: null }]);
  expect(await replies(changesRpc)).toEqual(['handled', { type: 'not_here' }]);
  expect(await replies(snapshotBeginRpc)).toEqual(refused);
  expect(await replies(snapshotChunkRpc)).toEqual(refused);
  expect(await replies(snapshotEndRpc)).toEqual(refused);
  expect(await replies(digestBeginRpc)).toEqual(refused);
});

test('a stopping node still reports its status and finishes a digest job', async () => {
  const all = [replies(statusRpc), replies(digestResultRpc), replies(digestEndRpc), replies(digestDiffersRpc)];
  for (const both of await Promise.all(all)) expect(both).toEqual(['handled', 'handled']);
});
