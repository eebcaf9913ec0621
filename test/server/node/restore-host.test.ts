/** The calls of a restore, on a node that leads the only partition. Its replica is a fake. */
import { describe, expect, test, vi } from 'vitest';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { SplitRecord } from '../../../src/cluster/map/split-records.ts';
import { defaults } from '../../../src/config/config.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { RestoreCommand } from '../../../src/core/kv/commands/restore.ts';
import type { ChildRecord } from '../../../src/core/kv/range-record.ts';
import { neverRestored, type RestoreRecord } from '../../../src/core/kv/restore-record.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { RpcServer } from '../../../src/network/rpc/server.ts';
import { RestoreHost, type RestoreHostPorts } from '../../../src/server/node/restore-host.ts';
import { bootstrap } from '../../cluster/bootstrap/initial-members.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';
import { put } from '../../core/kv/partition.ts';
import { upper } from '../../core/kv/split-partition.ts';

const n1 = 'n1' as NodeId;
const p1 = 1 as PartitionId;
const attempt = 7;
const deadlineAt = 10_000;
const close: RestoreCommand = { type: 'restore', attempt, step: 'close' };

interface ReplicaState {
  readonly record?: Pick<RestoreRecord, 'attempt' | 'phase'>;
  readonly unappliedEntries?: number;
  readonly children?: readonly ChildRecord[];
}

function startLeader({
  record = { attempt, phase: 'closed' },
  unappliedEntries = 0,
  children = [],
}: ReplicaState = {}) {
  const map = new LiveMap(buildPartitionMap({ ...bootstrap(3), partitions: 1 }));
  const changeConfiguration = vi.fn(() => ({ type: 'proposed' }));
  const result = { type: 'restore', accepted: true, generation: 1, revision: 10, keys: 0, record: neverRestored };
  const execute = vi.fn(() => Promise.resolve({ type: 'done', result }));
  const replica = {
    leads: true,
    restoreRecord: () => record,
    configuration: () => ({ configuration: { generation: 1 } }),
    machineState: () => ({ appliedIndex: 10 }),
    status: () => ({ lastIndex: 10 + unappliedEntries }),
    range: () => ({ revisionBase: 0, children }),
    changeConfiguration,
  };
  const host = new RestoreHost({
    nodeId: n1,
    map,
    clock: new VirtualClock(),
    limits: defaults.limits,
    hints: new Map(),
    replicas: { leader: () => ({ nodeId: n1, term: 1 }), replica: () => replica, execute },
    isStopped: () => false,
  } as unknown as RestoreHostPorts);
  return { host, map, execute, changeConfiguration };
}

describe('a step from a peer', () => {
  async function isProposed(body: Uint8Array): Promise<boolean> {
    const { host, execute } = startLeader();
    const server = new RpcServer();
    host.register(server);
    const request = { partition: p1, remainingMs: 1000, payload: { body } };
    await server.onRequest('n2' as NodeId, 'restore.step', request, 'main').catch(() => undefined);
    return execute.mock.calls.length > 0;
  }

  test('is proposed', async () => {
    expect(await isProposed(encodeCommand(close))).toBe(true);
  });

  test('is not proposed if it cannot be decoded, or is another command', async () => {
    expect(await isProposed(encodeCommand(close).subarray(0, -1))).toBe(false);
    expect(await isProposed(encodeCommand(put('key', 'value')))).toBe(false);
  });
});

describe('a step in a partition that has split', () => {
  const child = { partition: 2, ...upper, index: 5, revision: 5, start: { generation: 1, index: 1 } };

  function recordCopy(map: LiveMap): void {
    const { replicas, preferredLeader } = map.partition(p1)!;
    const created = { child: 2 as PartitionId, parent: p1, ...upper, incarnation: 1, replicas, preferredLeader };
    const record: SplitRecord = { ...created, phase: 'copy', sinceMs: 0 };
    map.merge({ nodes: [], partitions: [], splits: [{ record, revision: 5 }] });
  }

  test('is blocked while the map lacks the child', async () => {
    const { host } = startLeader({ children: [child] });
    expect(await host.step(p1, close, deadlineAt)).toMatchObject({ type: 'blocked' });
  });

  test('is blocked while the map has only the first of two children', async () => {
    const second = { ...child, partition: 3, from: 0x4000_0000, to: 0x7fff_ffff };
    const { host, map } = startLeader({ children: [child, second] });
    recordCopy(map);
    expect(await host.step(p1, close, deadlineAt)).toMatchObject({ type: 'blocked' });
  });

  test('adds the child to the partitions of a map in which it is still being copied', async () => {
    const { host, map } = startLeader({ children: [child] });
    recordCopy(map);
    expect(await host.step(p1, close, deadlineAt)).toMatchObject({ type: 'restore' });
    expect(map.partitions.map(({ id }) => id)).toEqual([1, 2]);
  });
});

describe('the generation', () => {
  async function isRaised(state: ReplicaState, generation = 2): Promise<boolean> {
    const { host, changeConfiguration } = startLeader(state);
    await host.raiseGeneration(generation, { partition: p1, attempt, deadlineAt });
    return changeConfiguration.mock.calls.length > 0;
  }

  test('is raised by a configuration entry once the attempt has closed the partition', async () => {
    const { host, changeConfiguration } = startLeader();
    expect(await host.raiseGeneration(2, { partition: p1, attempt, deadlineAt })).toEqual({ type: 'done' });
    expect(changeConfiguration.mock.calls).toEqual([[{ type: 'raiseGeneration', generation: 2 }]]);
  });

  test.each<[string, ReplicaState]>([
    ['an entry is not applied, which may open the partition', { unappliedEntries: 1 }],
    ['the partition is open again', { record: { attempt, phase: 'open' } }],
    ['the partition is being loaded', { record: { attempt, phase: 'loading' } }],
    ['only an earlier attempt has closed the partition', { record: { attempt: attempt - 1, phase: 'closed' } }],
    ['a later attempt has taken over', { record: { attempt: attempt + 1, phase: 'closed' } }],
  ])('is not raised if %s', async (_, state) => {
    expect(await isRaised(state)).toBe(false);
  });

  test('is not raised to the one that the partition has', async () => {
    expect(await isRaised({}, 1)).toBe(false);
  });
});
