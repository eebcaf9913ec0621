/** A node announces its shutdown, so that peers stop sending it requests and leaderships. */
import * as v from 'valibot';
import type { IdentityStore } from '../../core/ports/identity.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { defineNotification } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';

/** The nonce identifies the start that is ending. */
export const leavingRpc = defineNotification('leaving', v.object({ nonce: v.string() }));

export function registerLeaving(
  server: RpcRegistry,
  identity: Pick<IdentityStore, 'peer'>,
  onLeaving: (peer: NodeId) => void,
): void {
  server.register(leavingRpc, ({ nonce }, from) => {
    // A delayed announcement may arrive after the peer has restarted.
    if (nonce === identity.peer(from)?.nonce) onLeaving(from);
    return null;
  });
}
