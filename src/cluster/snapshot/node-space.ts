/** The peer call by which the controller learns how much a node can receive, and how large its replicas are. */
import { decodeAll, fieldsOf, isCount, isListOf } from '../../base/shapes.ts';
import type { StorageConfig } from '../../config/config.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';
import { isPartitionId } from '../../network/rpc/shapes.ts';
import { compactionBytesOf } from './copy-size.ts';

export interface PartitionBytes {
  readonly partition: PartitionId;
  readonly bytes: number;
}

/** The settings are included because nodes may differ in them. */
export interface NodeSpace {
  /** The free space above the node's reserve. It is negative below it, and Infinity if the system does not report it. */
  readonly availableBytes: number;
  /** Equal for nodes that draw on the same free space. A node without one counts as having a disk of its own. */
  readonly fileSystemId?: string | undefined;
  readonly marginBytes: number;
  readonly memtableBytes: number;
  readonly tableBytes: number;
  readonly compresses: boolean;
  /** What each replica takes on this disk. */
  readonly replicas: readonly PartitionBytes[];
  /** The part of each incoming copy that is already missing from `availableBytes`. */
  readonly received: readonly PartitionBytes[];
  /** The partitions whose replica the node has quarantined, and that are still to be rebuilt. */
  readonly quarantined: readonly PartitionId[];
}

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

export const nodeSpaceRpc: Rpc<null, NodeSpace> = {
  name: 'placement.space',
  decodeRequest: () => null,
  decodeResponse: decodeNodeSpace,
};

export function decodeNodeSpace(payload: unknown): NodeSpace | undefined {
  const fields = fieldsOf(payload);
  const { availableBytes, marginBytes, memtableBytes, tableBytes, compresses, quarantined, fileSystemId } = fields;
  const replicas = decodeAll(fields['replicas'], decodePartitionBytes);
  const received = decodeAll(fields['received'], decodePartitionBytes);
  if (typeof availableBytes !== 'number' || Number.isNaN(availableBytes)) return undefined;
  if (!isCount(marginBytes) || !isCount(memtableBytes) || !isCount(tableBytes)) return undefined;
  if (typeof compresses !== 'boolean') return undefined;
  if (replicas === undefined || received === undefined || !isListOf(quarantined, isPartitionId)) return undefined;
  const space = { availableBytes, marginBytes, memtableBytes, tableBytes, compresses, replicas, received, quarantined };
  return typeof fileSystemId === 'string' ? { ...space, fileSystemId } : space;
}

function decodePartitionBytes(payload: unknown): PartitionBytes | undefined {
  const { partition, bytes } = fieldsOf(payload);
  return isPartitionId(partition) && isCount(bytes) ? { partition, bytes } : undefined;
}
