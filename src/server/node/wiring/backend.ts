/** Connects the services to this node's router, replicas and watches. */
import { keyHash } from '../../../core/kv/key-hash.ts';
import type { Delegation } from '../../../cluster/routing/delegation.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { KvBackend } from '../../service/backend.ts';
import { layoutOf, type Layout } from '../../service/layout.ts';
import type { Subsystems } from './subsystems.ts';

export interface NodeBackend extends KvBackend {
  /** Ends the watches and refuses all new requests of the services. The router still serves peers. */
  shutDown(): void;
}

const shuttingDown = { type: 'shutting_down' } as const;

export function connectBackend(subsystems: Subsystems, delegation: Delegation): NodeBackend {
  const { parts, map, levels, hints, router, sharedReads, watches } = subsystems;
  const { replicas } = subsystems.host;
  const partitionOf = (key: Uint8Array): PartitionId => map.partitionOf(keyHash(key)).id;
  let layout: Layout | undefined;
  let isShutDown = false;
  return {
    execute: (request, options) => (isShutDown ? Promise.resolve(shuttingDown) : router.execute(request, options)),
    perform: (request, options, caller) =>
      isShutDown ? caller.answer(shuttingDown) : router.perform(request, options, caller),
    readShared: (reads, options) => (isShutDown ? Promise.resolve([]) : sharedReads.read(reads, options)),
    delegate: (task, input, scope) => (isShutDown ? Promise.resolve('declined') : delegation.send(task, input, scope)),
    refusal(key, account) {
      if (isShutDown) return shuttingDown;
      // This runs for every put, so the key is hashed only when admission is full.
      return parts.admission.isFull ? replicas.refusal(partitionOf(key), account) : undefined;
    },
    activeLevel: () => levels.active(),
    layout() {
      if (layout?.partitions !== map.snapshot.partitions) layout = layoutOf(map.snapshot);
      return layout;
    },
    partitionOf,
    partitions: () => map.partitions.map(({ id }) => id),
    leaderOf: (partition) => (replicas.leader(partition) ?? hints.get(partition))?.nodeId,
    leads: (partition) => replicas.replica(partition)?.leads === true,
    logEnd: (partition) => replicas.logEnd(partition),
    committedTermAfter: (partition, end) => replicas.committedTermAfter(partition, end),
    appliedRead: (key, lease) => replicas.appliedRead(partitionOf(key), key, lease),
    observe: (partition, keys) => replicas.observe(partition, keys),
    issueTransactionId: (partition, share, dedup) => replicas.issueTransactionId(partition, share, dedup),
    watch: (call) => watches.watch(call),
    endWatches: () => watches.stop(),
    shutDown() {
      watches.stop();
      isShutDown = true;
    },
  };
}
