/**
 * Accepts or refuses a peer according to the starts of it that this node has seen.
 *
 * Safety: a node whose disk was rolled back has forgotten votes and acknowledged entries. Each start stores a higher
 * start count and a new nonce before it connects, and every peer durably records the highest. A stale copy thus shows
 * in its start count, and two copies started from the same state show in their nonces.
 */
import * as v from 'valibot';
import { givenUpNonce } from '../../../cluster/map/records.ts';
import type { IdentityStore, PeerStart } from '../../../core/ports/identity.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { Hello } from '../../../core/ports/transport.ts';
import type { OpenIdentity } from '../../../storage/directory/identity.ts';
import * as field from '../../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../../network/rpc/schema.ts';

/**
 * Returns the reason to refuse the sender of `hello`, or undefined if it is the known start or a newer one. On return,
 * a newer start is durably recorded and `onRestart` has been called.
 */
export function verifyStart(
  identity: IdentityWitness & Pick<IdentityStore, 'savePeer'>,
  hello: Hello,
  onRestart: (nodeId: NodeId) => void,
): string | undefined {
  const seen = identity.peer(hello.nodeId);
  // A node without a cluster id has never joined, was wiped and counts its starts from 1 again, or is checking whether
  // its directory is stale. Such a connection never carries Raft. It is not recorded: this start may never become a
  // member, and must not get the one that does refused.
  if (hello.clusterId === undefined) {
    // The state of its earlier start, such as an announced shutdown, is obsolete all the same.
    if (seen !== undefined && hello.nonce !== seen.nonce) onRestart(hello.nodeId);
    return undefined;
  }
  if (seen !== undefined && hello.startCount < seen.startCount) {
    if (seen.nonce === givenUpNonce) {
      return `node ${hello.nodeId} was declared lost in a forced recovery: restart it so that it rejoins without its old data`;
    }
    return (
      `node ${hello.nodeId} has incarnation ${hello.startCount}, but ${seen.startCount} was seen: its data ` +
      'directory is a stale copy'
    );
  }
  if (seen?.startCount === hello.startCount) {
    if (seen.nonce === hello.nonce) {
      // The peer kept running while this directory was moved, so the move says nothing about a later copy of the peer.
      if (identity.wasCopiedSinceMeeting?.(hello.nodeId) === true) identity.savePeer(hello.nodeId, seen);
      return undefined;
    }
    return `two nodes named ${hello.nodeId} run from copies of one data directory (incarnation ${hello.startCount})`;
  }
  identity.savePeer(hello.nodeId, { startCount: hello.startCount, nonce: hello.nonce });
  if (seen !== undefined) onRestart(hello.nodeId);
  return undefined;
}

const seenSchema = v.object({
  /** The newest start of the caller that the peer has seen. */
  seen: field.orNull(v.object({ incarnation: field.count, nonce: v.fallback(v.string(), '') })),
  /** The peer's own directory was copied too, after it last met the caller. */
  copied: field.mark,
});
export type SeenResponse = Infer<typeof seenSchema>;

/** Asked by a node that checks whether its data directory is stale (`stale-copy.ts`). */
export const memberSeenRpc = defineRpc({
  name: 'member.seen',
  request: v.fallback(v.object({ clusterId: v.nullable(v.string()) }), { clusterId: null }),
  response: v.fallback(seenSchema, { seen: null }),
});

/** Only an identity on a real disk can have been copied. */
type IdentityWitness = Pick<IdentityStore, 'peer'> & Partial<Pick<OpenIdentity, 'wasCopiedSinceMeeting'>>;

export function seenResponse(identity: IdentityWitness, from: NodeId): SeenResponse {
  const start = identity.peer(from);
  const seen = start === undefined ? null : { incarnation: start.startCount, nonce: start.nonce };
  return identity.wasCopiedSinceMeeting?.(from) === true ? { seen, copied: true } : { seen };
}

/** Describes a start of this node that `peer` has seen and that does not precede `own`. Undefined if there is none. */
export function laterStart(own: PeerStart, peer: NodeId, { seen }: SeenResponse): string | undefined {
  if (seen === null || seen.incarnation < own.startCount) return undefined;
  const { incarnation: startCount, nonce } = seen;
  if (startCount === own.startCount && nonce === own.nonce) return undefined;
  if (nonce === givenUpNonce) return `${peer} declared this node lost in a forced recovery`;
  return startCount > own.startCount
    ? `${peer} has seen start ${startCount} of this node, but this data directory is from start ${own.startCount}`
    : `${peer} has seen another start ${startCount} of this node, from another copy of this data directory`;
}
