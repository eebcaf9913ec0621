/** Calls that reach a node through another one. */
import { expect, test } from 'vitest';
import { registerRelay, relaying } from '../../../src/cluster/admin/relay.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Caller } from '../../../src/network/rpc/rpc.ts';
import { RpcServer } from '../../../src/network/rpc/server.ts';
import { VirtualClock } from '../virtual-clock.ts';

const [self, old, via, target] = ['self', 'old', 'via', 'target'] as [NodeId, NodeId, NodeId, NodeId];
const notSent = new Error('not connected');

/** Only `via` reaches the target, which responds with the kind of the call. `old` knows no relay. */
function direct(): Caller {
  const server = new RpcServer();
  registerRelay(server, { request: (to, kind) => Promise.resolve(`${to} ${kind}`) });
  const servers = new Map([
    [via, server],
    [old, new RpcServer()],
  ]);
  return {
    request: (to, kind, payload) => servers.get(to)?.onRequest(self, kind, payload, 'main') ?? Promise.reject(notSent),
  };
}

function through(relays: readonly NodeId[]): Caller {
  const transport = { ...direct(), linked: () => false, roundTripMs: () => undefined };
  return relaying({ transport, clock: new VirtualClock(), detoursTo: () => relays });
}

test('a call goes through a node that can relay it, and fails as a direct one if none can', async () => {
  expect(await through([old, via]).request(target, 'status', null, 500)).toBe('target status');
  await expect(through([old]).request(target, 'status', null, 500)).rejects.toBe(notSent);
});

test.each(['forward', 'cluster.change', 'leaving', 'stop.prepare', 'transfer', 'status.relay'])(
  'neither end relays %s',
  async (kind) => {
    await expect(through([via]).request(target, kind, null, 500)).rejects.toBe(notSent);
    const request = { to: target, kind, payload: null, timeoutMs: 500 };
    expect(await direct().request(via, 'status.relay', request, 500)).toEqual({ type: 'malformed' });
  },
);
