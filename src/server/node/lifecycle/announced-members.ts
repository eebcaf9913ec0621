/**
 * Collects the addresses that members announce to a node that waits to join. The members in its configuration may all be
 * gone or empty, but every living member dials it.
 *
 * The sender is trusted as any peer is: with TLS it has a certificate from the cluster's CA, and without TLS it could
 * approve this node's join outright.
 */
import { announceRpc } from '../../../cluster/addresses/announcements.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';

/** Any one member can let the node join, so a few are enough. */
const membersMax = 8;

/** `onChange` gets the HTTP addresses of the members that announced themselves last. */
export function collectAnnouncedMembers(server: RpcRegistry, onChange: (addresses: readonly string[]) => void): void {
  let members: readonly (readonly [NodeId, string])[] = [];
  server.register(announceRpc, ({ http }, from) => {
    if (!URL.canParse(http) || members.some(([nodeId, known]) => nodeId === from && known === http)) return false;
    const changed = [...members.filter(([nodeId]) => nodeId !== from), [from, http] as const].slice(-membersMax);
    // If this throws, the member announces itself again.
    onChange(changed.map(([, address]) => address));
    members = changed;
    return true;
  });
}
