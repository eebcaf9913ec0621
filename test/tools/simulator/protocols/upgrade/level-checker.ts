/**
 * No node meets a command above its feature level, and a node can be rolled back until the upgrade is finalized
 * (docs/operations/upgrade.md). The checker therefore requires the following:
 *
 * - A level is recorded as active only once every member's directory refuses the older builds.
 * - No directory refuses the older build while every call to finalize has been refused.
 */
import { decodeRecord, metadataPartition } from '../../../../../src/cluster/map/records.ts';
import type { MachineState, StateWrite } from '../../../../../src/core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../../../src/core/ports/ids.ts';
import { Violation } from '../../violation.ts';
import type { SimNode } from '../../world/sim-node.ts';

const rule = 'feature levels';

export class LevelChecker {
  /** Called when the first replica applies the record that begins a raise. */
  onRaising: () => void = () => undefined;
  readonly #nodes: ReadonlyMap<NodeId, SimNode>;
  /** According to the applied entries of the metadata group. */
  readonly #members: Set<NodeId>;
  #metadataIndex = 0;

  constructor(nodes: readonly SimNode[], initialMembers: readonly NodeId[]) {
    this.#nodes = new Map(nodes.map((node) => [node.nodeId, node]));
    this.#members = new Set(initialMembers);
  }

  members(): readonly SimNode[] {
    return [...this.#nodes.values()].filter(({ nodeId }) => this.#members.has(nodeId));
  }

  applied(partition: PartitionId, { appliedIndex }: MachineState, writes: readonly StateWrite[]): void {
    if (partition !== metadataPartition || appliedIndex <= this.#metadataIndex) return;
    this.#metadataIndex = appliedIndex;
    for (const write of writes) {
      const decoded = write.type === 'put' ? decodeRecord(write.key, write.record.value) : undefined;
      if (decoded?.type === 'node' && decoded.record.standing === 'removed')
        this.#members.delete(decoded.record.nodeId);
      else if (decoded?.type === 'node') this.#members.add(decoded.record.nodeId);
      else if (decoded?.type === 'level' && decoded.record.phase === 'raising') this.onRaising();
      else if (decoded?.type === 'level') this.#activated(decoded.record.level);
    }
  }

  /** The node's directory refuses the older build. `mayHaveBegun` is false if every call to finalize was refused. */
  refusesRollback({ nodeId }: SimNode, mayHaveBegun: boolean): void {
    if (!mayHaveBegun) throw new Violation(rule, `${nodeId} cannot be rolled back, although finalizing was refused`);
  }

  /** A member with an empty disk hosts nothing, and promises the level when it rejoins. */
  #activated(level: number): void {
    const node = this.members().find(({ disk }) => !disk.isUnformed() && disk.promisedLevel() < level);
    if (node !== undefined)
      throw new Violation(rule, `level ${level} is active, but ${node.nodeId} has not promised it`);
  }
}
