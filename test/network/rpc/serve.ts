/** Sends peer requests to a subsystem without a transport. */
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { RpcServer, type RpcRegistry } from '../../../src/network/rpc/server.ts';

export interface Subsystem {
  register(server: RpcRegistry): void;
}

/** Returns the encoded response, or a promise of it if the handler is asynchronous. */
export function serveNow(subsystem: Subsystem, kind: string, payload: unknown, from = 'peer'): unknown {
  const server = new RpcServer();
  subsystem.register(server);
  return server.dispatch(from as NodeId, kind, payload, 'main');
}

export function serve(subsystem: Subsystem, kind: string, payload: unknown, from?: string): Promise<unknown> {
  return Promise.resolve(serveNow(subsystem, kind, payload, from));
}
