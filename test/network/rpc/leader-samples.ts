/** One valid message of each form, for the calls to a partition's leader. */
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { neverRestored } from '../../../src/core/kv/restore-record.ts';
import { encodeResult } from '../../../src/core/kv/result-codec.ts';
import { encodeConfiguration } from '../../../src/core/raft/configuration.ts';
import { refusal } from '../../../src/server/service/refusal.ts';
import { samplesOf, type Sample } from './sample.ts';
import { served } from './served-calls.ts';

const partition = 1;
const detail = 'why';
const key = Buffer.from('key');
const hash = 'a'.repeat(64);

function leaderCall(name: string, payloads: readonly object[], answers: readonly object[]): Sample[] {
  const responses = answers.map((answer) => ({ type: 'answer', answer }));
  return payloads.flatMap((payload, at) =>
    samplesOf(served(name), { partition, payload, remainingMs: 5 }, ...(at === 0 ? responses : [])),
  );
}

const encoded = encodeConfiguration({
  ...{ voters: [1], votersOutgoing: [], learners: [], replicaIdMax: 1, generation: 1 },
  hosts: new Map([[1, 'n1']]),
} as never);
const configuration = Buffer.from(encoded);
const progress = {
  ...{ replicaId: 2, matchIndex: 3, state: 'snapshot', recentlyActive: true, lagBytes: 4, snapshotFailure: detail },
  snapshot: { index: 5, sentBytes: 6, totalBytes: 7 },
};
const view = { index: 1, configuration, committed: true, leader: 1, lastIndex: 8, progress: [progress], bytes: 9 };
const memberChanges = [
  { type: 'addLearner', host: 'n2' },
  { type: 'removeLearner', replicaId: 2 },
  { type: 'changeVoters', voters: [1, 2] },
];

const role = { name: 'r', read: ['a'], write: ['b'] };
const token = { hash, name: 't', roles: ['r'], createdAt: 1, expiresAt: 2 };
const policy = { state: 'enabled', roles: [], tokens: [], bootstrapped: [] };
const policyChanges = [
  { type: 'put_role', role, exists: true, replaces: 'etag' },
  { type: 'delete_role', name: 'r' },
  { type: 'create_token', token },
  { type: 'revoke_token', id: 't', force: true },
  { type: 'rotate_token', token, replaces: hash },
  { type: 'limit_token', id: 't', rate: 3 },
  { type: 'restore', saved: policy },
  { type: 'enable' },
];

const node = { nodeId: 'n2', http: 'http://n2:1', peer: 'n2:2', labels: { zone: 'a' }, weight: 1.5 };
const clusterChanges = [
  { type: 'add_node', node },
  ...['remove_node', 'cancel_drain', 'readmit_node'].map((type) => ({ type, nodeId: 'n2' })),
  { type: 'revoke_certificate', serial: '0A', force: true },
  { type: 'set_replicas', factor: 3 },
  { type: 'split_partition', partition },
  { type: 'set_partitions', count: 2, auto: true },
  { type: 'cancel_splits', partition },
  { type: 'rebalance' },
];
const zone = { zone: 'a', down: false, mayFail: true, stops: { partitions: 0, metadata: false } };
const plan = {
  moves: [{ partition, from: 'n1', to: 'n2', bytes: 2 }],
  ...{ replicas: 3, bytes: 4, fraction: 0.5, ideal: 0.25, risks: [detail] },
  splits: [{ partition, child: 2, bytes: 5 }],
  survival: { nodes: -1, zones: [zone], summary: detail },
};
const move = { partition, reason: 'join', from: ['n1'], to: ['n2'], step: 'record', progress: 0.5, lag: 2, sinceMs: 3 };
const operations = {
  operations: [{ ...move, blockedBy: detail }],
  partitioning: {
    ...{ count: 4, target: 5, auto: true, blockedBy: detail, notice: detail },
    splits: [{ partition, child: 2, step: 'copy', progress: 0.25, sinceMs: 6, blockedBy: detail, slowsWrites: true }],
    abandoned: [{ partition, child: 3, cause: 'disk', atMs: 7 }],
  },
  waiting: [{ type: 'drain', subject: 's', cause: 'other', detail, remedy: 'r', partitions: [partition], node: 'n2' }],
};

const load = encodeCommand({ type: 'split', step: 'load', attempt: 1, loads: 0, rows: [] });
const cursor = { table: 1, at: 2, name: key };
const splitStatus = { phase: 'abandoned', progress: 0.5, blockedBy: detail, slowsWrites: true, cause: 'cancelled' };
const restored = encodeResult({
  type: 'restore',
  accepted: true,
  generation: 1,
  revision: 2,
  keys: 3,
  record: neverRestored,
});
const blocked = { type: 'blocked', detail, final: true };

const position = { index: 1, skip: 2, mayBeUnopened: true };
const transaction = { home: 1, revision: 2, serial: 3 };
const search = {
  ...{ target: { type: 'key', bytes: key }, untilMs: 3.5, revision: 4, hashes: { from: 5, to: 6 }, generation: 7 },
  ...{ position, offsetMs: -8, limit: 9, floorMs: 10, withValues: true, account: ['o', 'c', 'n'] },
};
const found = {
  ...{ atMs: 1.5, mayBeEarlier: false, type: 'put', key, revision: 2, partition, size: 3, value: key },
  ...{ contentType: 'a/b', tokenId: 't', transaction },
};
const searchPage = { changes: [found], end: 'paused', position, offsetMs: -4, sinceMs: 5 };

const task = { partition, remainingMs: 5, termStamp: 6, account: { owner: 'o', client: 'c', connection: 'n' } };
const noLeader = { type: 'no_leader', partition, detail };

export const leaderSamples: readonly Sample[] = [
  samplesOf(
    served('group.view'),
    { partition, payload: {}, remainingMs: 5, passTo: 'n2' },
    { type: 'answer', answer: view },
    { type: 'not_leader', hint: null, hasRun: true },
  ),
  leaderCall(
    'group.change',
    memberChanges.map((change) => ({ ifIndex: 1, change })),
    [{ done: false, detail }],
  ),
  leaderCall(
    'auth.confirm',
    [{ nodeId: 'n2', revision: 1, bootstrap: { tokens: [{ hash, role: 'admin' }], promised: true } }],
    [
      { revision: 2, policy },
      { revision: 1, policy: null },
    ],
  ),
  leaderCall(
    'auth.change',
    policyChanges.map((change) => ({ change, by: 't', seen: 1 })),
    [
      { type: 'changed', created: true },
      { type: 'unknown' },
      { type: 'refused', code: 'forbidden', detail },
      { type: 'outdated', revision: 2 },
    ],
  ),
  leaderCall(
    'cluster.change',
    clusterChanges.map((change) => ({ change, dryRun: false })),
    [
      { type: 'accepted', plan },
      { type: 'refused', detail, mayPass: true },
      ...['not_found', 'no_leader', 'unknown'].map((type) => ({ type, detail })),
    ],
  ),
  leaderCall('cluster.operations', [{}], [operations]),
  leaderCall(
    'cluster.finalize',
    [{ level: 6 }],
    [{ type: 'active' }, { type: 'raising' }, { type: 'refused', detail }],
  ),
  leaderCall(
    'replica.leave',
    [{ partition, nodeId: 'n2', replicaId: 2 }],
    [
      { type: 'left_out', configuration },
      { type: 'not_yet', detail },
    ],
  ),
  leaderCall('split.sizes', [{ from: key }], [{ bytes: 3, largest: [{ hash: 1, bytes: 2 }], next: key }]),
  leaderCall(
    'split.step',
    [{ body: load, incarnation: 1, logTime: 2 }],
    [
      { type: 'applied', accepted: true, incarnation: 1, index: 2, keys: 3, bytes: 4 },
      { type: 'blocked', detail },
    ],
  ),
  leaderCall('split.leftovers', [{ attempt: 1, from: cursor }], [{ type: 'rows', body: load, next: cursor }]),
  leaderCall('split.status', [{ child: 2 }], [splitStatus]),
  leaderCall('split.cancel', [{ child: 2 }], [splitStatus]),
  leaderCall(
    'restore.step',
    [{ body: encodeCommand({ type: 'restore', attempt: 1, step: 'close' }) }],
    [{ type: 'applied', result: restored, lineage: { revisionBase: 1, children: [] } }, blocked],
  ),
  leaderCall('restore.leftovers', [{ attempt: 1, from: key }], [{ type: 'keys', keys: [key], more: true }, blocked]),
  leaderCall('restore.raise', [{ attempt: 1, generation: 2 }], [{ type: 'done' }, blocked]),
  leaderCall('restore.record', [{ generation: 2 }], [{ type: 'done' }]),
  leaderCall('changes.search', [search], [searchPage]),
  leaderCall('changes.authors', [{ ids: [transaction], account: ['o', 'c', 'n'] }], [{ tokenIds: ['t'] }]),
  samplesOf(served('changes.search_replica'), { partition, payload: search, remainingMs: 5 }, searchPage, null),
  samplesOf(
    served('lease.end'),
    { ...task, input: { ids: [{ home: 1, revision: 2 }], owner: 'ada' } },
    { records: [], failure: refusal('no_leader', detail) },
    'declined',
  ),
  samplesOf(
    served('prefix.delete_in_term'),
    { ...task, input: { from: key, to: key, splits: 1, limit: 2, stopsAtLock: true, fence: { term: 3, revision: 4 } } },
    { listing: noLeader, deletion: noLeader },
  ),
].flat();
