/** The ports of a service on virtual time, with partitions that respond as a test tells them to. */
import type { PartitionDescriptor } from '../../../src/cluster/map/descriptors.ts';
import type { Origin } from '../../../src/cluster/replica/outcomes.ts';
import type { KvOutcome, KvRequest } from '../../../src/cluster/routing/requests.ts';
import { defaults } from '../../../src/config/config.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import type { LeaseId } from '../../../src/core/kv/leases.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { Term } from '../../../src/core/raft/types.ts';
import type { KvBackend, ServicePorts } from '../../../src/server/service/backend.ts';
import type { Layout } from '../../../src/server/service/layout.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';
import { generation, type Partition } from '../../core/kv/partition.ts';

type Done = Extract<KvOutcome, { type: 'done' }>;

export const p1 = 1 as PartitionId;
export const p2 = 2 as PartitionId;
export const origin: Origin = { partition: p1, term: 2 as Term, nodeId: 'n1' as NodeId };
export const unknown: KvOutcome = { type: 'unknown', partition: p1, detail: 'the connection was lost' };
export const noLeader: KvOutcome = { type: 'no_leader', partition: p1, detail: 'no leader is known' };

const partitions = [{ id: p1 }, { id: p2 }] as PartitionDescriptor[];
const layout: Layout = { partitions, partition: (id) => partitions[id - 1], ownerOf: () => p1 };

/** This node leads two partitions, of which the first has every key. `more` adds or replaces methods of the backend. */
export function scriptedPorts(
  execute: (request: KvRequest) => KvOutcome | Promise<KvOutcome>,
  more: Partial<KvBackend> = {},
): ServicePorts & { readonly clock: VirtualClock } {
  const backend: Partial<KvBackend> = {
    execute: async (request) => execute(request),
    readShared: () => Promise.resolve([]),
    delegate: () => Promise.resolve('declined'),
    issueTransactionId: () => undefined,
    activeLevel: () => Infinity,
    layout: () => layout,
    partitions: () => [p1, p2],
    partitionOf: () => p1,
    leads: () => true,
    ...more,
  };
  return {
    backend: backend as KvBackend,
    clock: new VirtualClock(),
    limits: defaults.limits,
    clusterId: () => 'c'.repeat(32),
    frameBytesMax: defaults.transport.frameBytesMax,
  };
}

export function done(result: Done['result']): Done {
  return { type: 'done', origin, result, logTime: 1000, replayed: false };
}

/** Applies a write as the next entry of a state machine. */
export function applyTo(partition: Partition, request: KvRequest): Done {
  if (request.type !== 'write') throw new Error(`a ${request.type} request is no write`);
  const { command, dedup } = decodeCommand(request.body);
  const { result, replayed } = partition.apply(command, dedup && { dedup });
  if (result.type === 'wrong_epoch') throw new Error('there is one epoch');
  return { ...done(result), replayed };
}

/** The step of a lease or transaction command, or else the type of the command or read. */
export function stepOf(request: KvRequest): string {
  if (request.type !== 'write') return request.type;
  const { command } = decodeCommand(request.body);
  return 'step' in command ? command.step : command.type;
}

/** Serves a write or a read from a state machine, as its leader would at `logTime`. A range has all its keys. */
export function serve(partition: Partition, request: KvRequest, logTime = 1000): KvOutcome {
  if (request.type === 'read') {
    return { type: 'value', origin, record: partition.records.get(Buffer.from(request.key).toString()), logTime };
  }
  if (request.type === 'range') {
    const values = Array.from(partition.records, ([key, record]) => ({ key: Buffer.from(key), record }));
    return { type: 'values', origin, page: { values, moreAfter: undefined }, logTime };
  }
  if (request.type === 'point') {
    return { type: 'point', origin, point: { generation, index: partition.state.appliedIndex } };
  }
  if (request.type !== 'leases') return applyTo(partition, request);
  if (request.query.type !== 'keys')
    return { ...done({ type: 'leases', records: [...partition.leases.values()] }), logTime };
  return done({ type: 'keys', keys: Array.from(partition.attachments.keys(), (key) => Buffer.from(key)), more: false });
}

/** Grants a lease of a second in partition 1, at log time 1000. */
export function grant(home: Partition): LeaseId {
  home.apply({ type: 'lease', step: 'grant', home: p1, ttlMs: 1000, owner: '' });
  return [...home.leases.values()].at(-1)!.id;
}
