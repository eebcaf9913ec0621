/** Shows the checkers every Raft message and term stamp that one start of a node sends. */
import type { Replica } from '../../../../src/cluster/replica/replica.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { NodeTransport } from '../../../../src/server/node/parts.ts';
import type { RaftChecker, ReplicaKey } from '../checkers/raft-checker.ts';
import { StampChecker } from '../checkers/stamp-checker.ts';

interface ObservedSender {
  readonly nodeId: NodeId;
  readonly raftChecker: RaftChecker;
  readonly keyOf: (partition: PartitionId) => ReplicaKey | undefined;
  readonly replica: (partition: PartitionId) => Replica | undefined;
}

export function observedTransport(transport: NodeTransport, sender: ObservedSender): NodeTransport {
  const { nodeId, raftChecker, keyOf, replica } = sender;
  const stamps = new StampChecker(nodeId);
  const send = transport.send.bind(transport);
  return Object.assign<NodeTransport, Pick<NodeTransport, 'send'>>(transport, {
    send: (to, partition, message) => {
      if (message.type === 'TermStampRequest' || message.type === 'TermStampResponse') {
        if (message.type === 'TermStampResponse') {
          stamps.confirmed(message.termStamp, (id) => replica(id)?.status().term);
        }
        return send(to, partition, message);
      }
      if (message.type === 'HeartbeatResponse') stamps.reported(partition, message.term, message.termStamp);
      const key = keyOf(partition);
      // A connection that has returned since the leader quiesced must have woken it again.
      const mayLag = (peer: NodeId): boolean =>
        !transport.connected(peer) || replica(partition)?.status().quiesced === false;
      if (key?.replicaId === message.from) raftChecker.sent(key, message, mayLag);
      else raftChecker.sentForDead({ nodeId, partition, replicaId: message.from }, message);
      send(to, partition, message);
    },
  });
}
