/** The declarations of the peer calls that a node serves. Most are private to their subsystems. */
import { vi } from 'vitest';
import type { Rpc } from '../../../src/network/rpc/rpc.ts';
import { RpcServer } from '../../../src/network/rpc/server.ts';
import { Nodes } from '../../server/node/world.ts';

async function registeredCalls(): Promise<ReadonlyMap<string, Rpc<unknown, unknown>>> {
  const register = vi.spyOn(RpcServer.prototype, 'register');
  try {
    await Nodes.start({ nodes: 1, announces: true });
    return new Map(register.mock.calls.map(([rpc]) => [rpc.name, rpc]));
  } finally {
    register.mockRestore();
  }
}

export const servedCalls = await registeredCalls();

export function served(name: string): Rpc<unknown, unknown> {
  const rpc = servedCalls.get(name);
  if (rpc === undefined) throw new Error(`no node serves the call ${name}`);
  return rpc;
}
