/** The metadata leader confirms the policy and completes enabling. Its group and the members are fakes. */
import { describe, expect, test } from 'vitest';
import { tokenHash } from '../../../src/api/tokens.ts';
import type { MemberReport } from '../../../src/cluster/auth/members.ts';
import type { Bootstrap } from '../../../src/cluster/auth/policy-changes.ts';
import { PolicyLeader } from '../../../src/cluster/auth/policy-leader.ts';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import { emptyPolicy, type Policy } from '../../../src/cluster/map/policy.ts';
import { metadataPartition, type NodeRecord } from '../../../src/cluster/map/records.ts';
import type { ReplicaOutcome } from '../../../src/cluster/replica/outcomes.ts';
import { defaults } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';
import { names, nodeRecord, ofNodes } from '../metadata/samples.ts';
import { settle, VirtualClock } from '../virtual-clock.ts';

const promised: MemberReport = { required: true, promised: true, plaintext: [] };
const adminToken: Bootstrap['tokens'] = [{ hash: tokenHash('secret'), role: 'admin' }];

/** The leader of n1, n2 and n3. */
class World {
  readonly state = { loaded: true, policy: { record: emptyPolicy, revision: 1 } };
  /** What the members respond when the leader asks for their promises. */
  readonly reports = new Map<NodeId, MemberReport | undefined>(names('n1', 'n2', 'n3').map((id) => [id, promised]));
  /** Committed records, which the leader has applied only by the end of its next read. */
  readonly unapplied: NodeRecord[] = [];
  hasQuorum = true;
  onSync = (): unknown => undefined;
  readonly #map = new LiveMap(buildPartitionMap(bootstrap(3)));
  readonly #leader = new PolicyLeader({
    map: this.#map,
    state: this.state,
    writer: {
      write: ([change]) => {
        if (change?.type !== 'put' || change.record.type !== 'policy') expect.unreachable();
        this.state.policy = { record: change.record.record, revision: change.revision + 1 };
        return Promise.resolve('written');
      },
    },
    replicas: { execute: () => this.#read() },
    members: {
      sync: () => {
        this.onSync();
        return Promise.resolve(this.reports);
      },
    },
    clock: new VirtualClock(),
    limits: defaults.limits,
    onBootstrap: () => undefined,
    onFailure: (error) => expect.unreachable(String(error)),
  });

  get policy(): Policy {
    return this.state.policy.record;
  }

  /** Also waits for the work that the request starts. */
  async confirm(name: string, settings: Partial<Bootstrap> = {}) {
    const request = { nodeId: name as NodeId, revision: 0, bootstrap: { tokens: [], promised: false, ...settings } };
    const confirmation = await this.#leader.confirmCall.handle(metadataPartition, request, Infinity);
    await settle();
    return confirmation;
  }

  async #read(): Promise<ReplicaOutcome> {
    await Promise.resolve();
    if (!this.hasQuorum) return { type: 'not_leader', partition: metadataPartition, hint: undefined };
    for (const record of this.unapplied.splice(0)) this.#map.merge(ofNodes([record, 9]));
    return { type: 'value', origin: { term: 1 }, record: undefined } as ReplicaOutcome;
  }
}

test('a leader without a quorum confirms nothing', async () => {
  const world = new World();
  world.hasQuorum = false;
  expect(await world.confirm('n2')).toBeUndefined();
});

describe('a token in the settings', () => {
  test('of a member is added', async () => {
    const world = new World();
    await world.confirm('n2', { tokens: adminToken });
    expect(world.policy.tokens).toMatchObject([{ roles: ['admin'] }]);
  });

  test('of a node that is no member is not added', async () => {
    const world = new World();
    expect(await world.confirm('n4', { tokens: adminToken })).toBeUndefined();
    expect(world.policy.tokens).toEqual([]);
  });

  test('of a node whose removal the leader has not applied yet is not added', async () => {
    const world = new World();
    world.unapplied.push(nodeRecord('n2', { standing: 'removed' }));
    expect(await world.confirm('n2', { tokens: adminToken })).toBeUndefined();
    expect(world.policy.tokens).toEqual([]);
  });
});

describe('enabling', () => {
  test('is complete once every member has promised', async () => {
    const world = new World();
    await world.confirm('n1', { promised: true });
    expect(world.policy.state).toBe('enabled');
  });

  test.each([
    ['does not respond', undefined],
    ['requires tokens only by its settings', { ...promised, promised: false }],
  ])('waits for a member that %s', async (_, report) => {
    const world = new World();
    world.reports.set('n3' as NodeId, report);
    await world.confirm('n1', { promised: true });
    expect(world.policy.state).toBe('enabling');
  });

  test('waits for a node that began to join while the promises were collected', async () => {
    const world = new World();
    world.onSync = () => world.unapplied.push(nodeRecord('n4', { standing: 'joining' }));
    await world.confirm('n1', { promised: true });
    expect(world.policy.state).toBe('enabling');
  });
});
