/**
 * Who may talk to this node, by what it has seen of them before.
 *
 * Safety: a node whose disk was put back to an older state has forgotten votes and acknowledged entries. Each start
 * writes a higher incarnation and a new nonce before it connects, and every peer remembers the highest durably, so an
 * old copy is told apart by its number, and two copies started from one state by their nonces.
 */
import { givenUpNonce } from '../../../cluster/map/records.ts';
import { fieldsOf, isCount } from '../../../base/shapes.ts';
import type { IdentityStore, PeerIncarnation } from '../../../core/ports/identity.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { Hello } from '../../../core/ports/transport.ts';
import type { OpenIdentity } from '../../../storage/directory/identity.ts';
import type { Rpc } from '../../../network/rpc/rpc.ts';

/**
 * Why the sender of `hello` is refused; undefined when it is who it was, or newer. A newer start is durable on return,
 * and `onRestart` was told.
 */
export function verifyIncarnation(
  identity: Witness & Pick<IdentityStore, 'savePeer'>,
  hello: Hello,
  onRestart: (nodeId: NodeId) => void,
): string | undefined {
  const seen = identity.peer(hello.nodeId);
  // It names no cluster: a node that was never let in, one that was emptied and counts its starts from 1 again, or one that asks first
  // whether its disk is the newest. Such a connection never carries Raft. Nothing of it is kept: it is not known yet which start of the node
  // comes to be a member, and the one that does must not be refused for one that never was.
  if (hello.clusterId === undefined) {
    // What its earlier start had said is over all the same: that it is about to stop, for one.
    if (seen !== undefined && hello.nonce !== seen.nonce) onRestart(hello.nodeId);
    return undefined;
  }
  if (seen !== undefined && hello.incarnation < seen.incarnation) {
    if (seen.nonce === givenUpNonce) {
      return `node ${hello.nodeId} was declared lost in a forced recovery: restart it so that it rejoins without its old data`;
    }
    return (
      `node ${hello.nodeId} has incarnation ${hello.incarnation}, but ${seen.incarnation} was seen: its data ` +
      'directory is a stale copy'
    );
  }
  if (seen?.incarnation === hello.incarnation) {
    if (seen.nonce === hello.nonce) {
      // The peer kept running while this directory was moved, so the move says nothing about a later copy of the peer.
      if (identity.wasCopiedSinceMeeting?.(hello.nodeId) === true) identity.savePeer(hello.nodeId, seen);
      return undefined;
    }
    return `two nodes named ${hello.nodeId} run from copies of one data directory (incarnation ${hello.incarnation})`;
  }
  identity.savePeer(hello.nodeId, { incarnation: hello.incarnation, nonce: hello.nonce });
  if (seen !== undefined) onRestart(hello.nodeId);
  return undefined;
}

export interface SeenAnswer {
  /** The newest start of the caller that the peer has seen. */
  readonly seen: PeerIncarnation | null;
  /** The peer's own directory was copied too, after it last met the caller. */
  readonly copied?: true;
}

/** Asked by a node that checks whether its data directory is stale (`old-copy.ts`). */
export const memberSeenRpc: Rpc<{ readonly clusterId: string | null }, SeenAnswer> = {
  name: 'member.seen',
  decodeRequest(payload) {
    const { clusterId } = fieldsOf(payload);
    return { clusterId: typeof clusterId === 'string' ? clusterId : null };
  },
  decodeResponse(payload) {
    const { seen, copied } = fieldsOf(payload);
    const { incarnation, nonce } = fieldsOf(seen);
    return {
      seen: isCount(incarnation) ? { incarnation, nonce: typeof nonce === 'string' ? nonce : '' } : null,
      ...(copied === true && { copied }),
    };
  },
};

/** Only an identity on a real disk can have been copied. */
type Witness = Pick<IdentityStore, 'peer'> & Partial<Pick<OpenIdentity, 'wasCopiedSinceMeeting'>>;

export function seenAnswer(identity: Witness, from: NodeId): SeenAnswer {
  const seen = identity.peer(from) ?? null;
  return identity.wasCopiedSinceMeeting?.(from) === true ? { seen, copied: true } : { seen };
}

/** In words, which start of this node `peer` has seen that this start does not come after; undefined when there is none. */
export function laterStart(own: PeerIncarnation, peer: NodeId, { seen }: SeenAnswer): string | undefined {
  if (seen === null || seen.incarnation < own.incarnation) return undefined;
  const { incarnation, nonce } = seen;
  if (incarnation === own.incarnation && nonce === own.nonce) return undefined;
  if (nonce === givenUpNonce) return `${peer} declared this node lost in a forced recovery`;
  return incarnation > own.incarnation
    ? `${peer} has seen start ${incarnation} of this node, but this data directory is from start ${own.incarnation}`
    : `${peer} has seen another start ${incarnation} of this node, from another copy of this data directory`;
}
