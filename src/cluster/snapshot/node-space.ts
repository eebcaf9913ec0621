/** The peer call by which the controller learns how much a node can receive, and how large its replicas are. */
import * as v from 'valibot';
import type { StorageConfig } from '../../config/config.ts';
import * as field from '../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';
import { compactionBytesOf } from './copy-size.ts';

const partitionBytesSchema = v.object({ partition: field.partitionId, bytes: field.count });
export type PartitionBytes = Infer<typeof partitionBytesSchema>;

/** The settings are included because nodes may differ in them. */
export const nodeSpaceSchema = v.object({
  /** The free space above the node's reserve. It is negative below it, and Infinity if the system does not report it. */
  availableBytes: v.number(),
  marginBytes: field.count,
  memtableBytes: field.count,
  tableBytes: field.count,
  compresses: v.boolean(),
  /** What each replica takes on this disk. */
  replicas: v.array(partitionBytesSchema),
  /** The part of each incoming copy that is already missing from `availableBytes`. */
  received: v.array(partitionBytesSchema),
  /** The partitions whose replica the node has quarantined, and that are still to be rebuilt. */
  quarantined: v.array(field.partitionId),
  /** Equal for nodes that draw on the same free space. A node without one counts as having a disk of its own. */
  fileSystemId: field.lenient(v.string()),
});
export type NodeSpace = Infer<typeof nodeSpaceSchema>;

/** The space of a node that reports no replica. */
export function emptyNodeSpace(config: StorageConfig, availableBytes: number): NodeSpace {
  return {
    availableBytes,
    marginBytes: config.diskFreeBytesMargin,
    memtableBytes: config.writeBufferBytes,
    tableBytes: config.tableBytesMax,
    compresses: config.compression,
    replicas: [],
    received: [],
    quarantined: [],
  };
}

/** What a node with much data can receive in moves. `controller/space/disk-budget.ts` has the exact rule. */
export function spareBytesForMoves(config: StorageConfig, freeBytes: number): number {
  const workingBytes = config.writeBufferBytes + compactionBytesOf(config.writeBufferBytes, config.tableBytesMax);
  return freeBytes - config.diskFreeBytesMin - Math.max(config.diskFreeBytesMargin, workingBytes);
}

export const nodeSpaceRpc = defineRpc({ name: 'placement.space', request: field.none, response: nodeSpaceSchema });
