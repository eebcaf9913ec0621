/** Nodes that wait to join a cluster, and the part of the controller that adds them. */
import { expect } from 'vitest';
import { Joins } from '../../../src/cluster/controller/members/joins.ts';
import type { NodeRecord } from '../../../src/cluster/map/records.ts';
import type { NodeAddition } from '../../../src/cluster/admin/change-types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { MetadataWorld, type Joiner } from '../metadata/metadata-world.ts';
import { nodeRecord, partitionRecord } from '../metadata/samples.ts';

export function addition(name: string, changes: Partial<NodeAddition> = {}): NodeAddition {
  const { nodeId, http, peer } = nodeRecord(name);
  return { nodeId, http, peer, labels: { zone: 'a' }, weight: 2, ...changes };
}

export class JoinsWorld extends MetadataWorld {
  readonly joins = new Joins(this.ports());

  static async start(): Promise<JoinsWorld> {
    const world = new JoinsWorld();
    world.state.replaced();
    await world.clock.advance(0);
    return world;
  }

  async check(node: NodeAddition): Promise<unknown> {
    const found = await this.clock.until(this.joins.check(node, this.clock.monotonicMs() + 60_000), 60_000);
    return 'refused' in found.outcome ? found.outcome.refused : found.outcome.state;
  }

  async begin(node: NodeAddition, joiner: Joiner): Promise<boolean> {
    const revision = this.state.nodes.get(node.nodeId)?.revision ?? 0;
    return (
      await this.clock.until(
        this.joins.begin(
          node,
          { state: joiner.state, revision, levelRevision: this.state.level?.revision ?? 0 },
          Infinity,
        ),
        5000,
      )
    ).outcome;
  }

  async step(): Promise<void> {
    const slots = this.placement.movesMax - this.state.moves.size;
    await this.clock.until(this.joins.startPurges(slots, Infinity), 60_000);
    await this.clock.until(this.joins.step(), 60_000);
  }

  /** n4 is waiting to join, and has asked to. */
  async asked(name = 'n4', joiner = this.join(name)): Promise<Joiner> {
    expect(await this.begin(addition(name), joiner)).toBe(true);
    this.written.length = 0;
    return joiner;
  }

  known(name = 'n4'): NodeRecord | undefined {
    return this.state.nodes.get(name as NodeId)?.record;
  }

  /** Removes n3 from the directory and from all groups. */
  async purge(name = 'n3'): Promise<void> {
    for (const [partition, group] of this.groups) {
      const staying = [...group.voters].filter(([, host]) => host !== name);
      group.apply({ type: 'changeVoters', voters: staying.map(([replicaId]) => replicaId as never) });
      await this.record({ type: 'partition', record: partitionRecord(partition, 2, staying) });
      const move = this.state.moves.get(partition);
      if (move === undefined) continue;
      const { record, revision } = move;
      await this.writer.write([{ type: 'delete', record: { type: 'move', record }, revision }], Infinity);
    }
    this.written.length = 0;
  }
}
