/** One valid message of each form, for the calls to a given node that `peer-samples.ts` lacks. */
import { statusRpc } from '../../../src/cluster/admin/status.ts';
import { KeyRanges } from '../../../src/core/kv/key-ranges.ts';
import { samplesOf, type Sample } from './sample.ts';
import { served } from './served-calls.ts';

const partition = 1;
const hex = 'a'.repeat(32);
const key = Buffer.from('key');
const levels = { supported: 7, promised: 6, active: 5 };
const id = { partition, from: 1, to: 2, term: 3, index: 4 };
const slice = { from: key, bytesMax: 5 };
const machineState = { appliedIndex: 4, appliedTerm: 3, logTime: 5, keys: 6, bytes: 7, expiring: 8, remembered: 9 };
const ranges = new KeyRanges([{ from: key, to: undefined }]);
const child = { partition: 2, from: 3, to: 4, index: 5, revision: 6, start: { generation: 7, index: 8 } };
const changes = {
  type: 'changes',
  through: { generation: 1, index: 9 },
  entries: [
    { index: 5, changes: [{ type: 'delete', key, generation: 1, revision: 5 }], transaction: { type: 'local' } },
    { index: 6, changes: [], transaction: { type: 'participant', id: '2-3', begunBy: 4 } },
    { index: 7, changes: [], transaction: { type: 'home', id: '1-6', begunBy: 6, participants: 2 } },
  ],
  lineage: { revisionBase: 1, children: [child] },
  locked: ranges,
  lockedSince: 8,
  finishedThrough: 3,
};
const penalty = { nodeId: 'n2', cause: 'slow', remainingMs: 5 };
const caller = { tokenId: 't', address: '10.0.0.1', client: 'c' };
const measures = { calls: 1, read: 2, written: 3, cost: 4.5, refusals: 6, watches: 7 };
const usage = { caller, operation: 'get', target: 'key', name: 'k', transactionKeys: 0, ...measures };
const seconds = { bounds: [0.5], counts: [1, 2] };
const mark = { index: 7, fingerprint: 8, logTime: 9 };
const member = { founding: 'list', nonce: hex, levels };

const space = {
  availableBytes: -1,
  marginBytes: 2,
  memtableBytes: 3,
  tableBytes: 4,
  compresses: true,
  replicas: [{ partition, bytes: 5 }],
  received: [{ partition, bytes: 6 }],
  quarantined: [partition],
  fileSystemId: 'disk',
};

const leader = {
  ...{ partition, role: 'leader', state: 'ok', term: 3, leader: 'n1', lastIndex: 6, commitIndex: 5, appliedIndex: 4 },
  ...{ keys: 7, bytes: 8, followers: [{ nodeId: 'n2', matchIndex: 0, lagMin: 2 }] },
  ...{ voters: ['n1'], outgoingVoters: ['n2'], lagging: ['n3'], unconfirmed: ['n4'], unlinked: ['n5'] },
  ...{ unverified: true, restoring: true },
};

const stats = {
  version: '0.9.0',
  uptimeMs: 1,
  timeMs: 2,
  memoryBytes: 3,
  leaders: 'spread',
  leaderZones: ['a'],
  zone: 'a',
  routing: 'forward',
  readiness: { reasons: ['one'], warnings: ['other'], diskStalledMs: 4 },
  disk: { freeBytes: 5, totalBytes: 6, fileSystemId: 'disk' },
  space: { spareBytes: -7, replicaBytes: 8, compression: true },
  diskReads: { prefetches: 9, readAheadBytes: 10 },
  descriptors: { open: 11, limit: 12 },
  overdueScrubs: { count: 13, partition, ageMs: 14, cause: 'busy', detail: 'why' },
  storage: { cachedKeysMax: 15, tables: 16, openTablesMax: 17 },
  transactions: { conflicts: 18, unresolved: 19, oldestMs: 20 },
  roundTripsMs: { n2: 0.5 },
  unfitToLead: [penalty],
  missingConnections: { to: ['n2'], from: ['n3'] },
  otherClusters: [{ nodeId: 'n4', clusterId: hex }],
  certificateExpiresAtMs: 22,
  tls: { reloadFailed: false, issuers: ['one'], authorities: ['other'] },
  auth: { required: true, adminTokens: 23, expiring: [{ id: 't', admin: true, expiresAtMs: 24 }], joinToken: 'valid' },
  requests: { total: 25, errors: 26, seconds },
  fsync: { seconds },
};

const figures = {
  ...{ operationsPerSecond: 1.5, errorsPerSecond: 2, memoryBytes: 3, requestP99Ms: 4, fsyncP99Ms: 5 },
  ...{ eventLoopUtilization: 0.5, cores: 6, idleCores: 7 },
};

const views = { id: 'a'.repeat(32), from: Buffer.from('a'), to: Buffer.from('b') };
const viewed = { generation: 1, index: 2, logTime: 3 };

export const nodeSamples: readonly Sample[] = [
  samplesOf(statusRpc, null, [leader]),
  samplesOf(served('status.relay'), { to: 'n2', kind: 'status', payload: null, timeoutMs: 5 }),
  samplesOf(served('status.trouble'), { sequence: 1, unlinked: ['n2'], lagging: [{ nodeId: 'n3', partitions: [1] }] }),
  samplesOf(served('monitor.stats'), null, stats),
  samplesOf(served('monitor.events'), { limit: 1 }, [
    { id: 'e', atMs: 2, type: 'election', partition, node: 'n2', detail: 'why', reportedAtMs: 3 },
  ]),
  samplesOf(
    served('monitor.history'),
    { lastMs: 1 },
    {
      samples: [{ startAgeMs: 9, endAgeMs: 8, figures, lostPeers: ['n2'] }],
      partitions: [{ id: partition, readsPerSecond: 2, writesPerSecond: 3 }],
    },
  ),
  samplesOf(served('stop.intent'), null, 'none', 'waiting', 'shutdown', 'reserved'),
  samplesOf(served('stop.prepare'), null, { type: 'done' }, { type: 'waiting', reason: 'why', allStopping: true }),
  samplesOf(
    served('transfer'),
    { partition, to: 'n2', remainingMs: 5 },
    { type: 'not_found', detail: 'why' },
    ...['no_leader', 'not_moved', 'unknown'].map((type) => ({ type, partition, detail: 'why' })),
  ),
  samplesOf(served('auth.sync'), null, { required: true, promised: true, plaintext: ['how'] }),
  samplesOf(served('leaders.misplaced'), null),
  samplesOf(served('leaders.preferred'), null, true),
  samplesOf(served('leaders.incident'), { cause: 'stalls', pauseMs: 5 }),
  samplesOf(served('leaders.penalties'), [penalty]),
  samplesOf(served('member.certificate'), null, '0A', null),
  samplesOf(
    served('member.address'),
    { http: 'http://n1:1', peer: 'n1:2', incarnation: 3, nonce: hex, labelEdits: { zone: 'a' } },
    true,
  ),
  samplesOf(served('member.seen'), { clusterId: hex }, { seen: { incarnation: 1, nonce: hex }, copied: true }),
  samplesOf(served('leaving'), { nonce: hex }),
  samplesOf(served('cluster.introduce'), { peer: 'n1:2' }),
  samplesOf(served('cluster.describe'), null, {
    clusterId: hex,
    clusterName: 'name',
    nodes: [{ nodeId: 'n1', peer: 'n1:2', isExpected: true }],
  }),
  samplesOf(
    served('formation.state'),
    { founding: 'list' },
    { phase: 'unformed', clusterId: null, ...member, permit: 'given' },
    ...['prepared', 'formed'].map((phase) => ({ phase, clusterId: hex, ...member })),
  ),
  samplesOf(
    served('join.state'),
    null,
    { phase: 'joining', nonce: hex, clusterName: 'name', levels, space },
    { phase: 'member', clusterId: hex, incarnation: 1, levels },
  ),
  samplesOf(served('level.raise'), { clusterId: hex, levels: { promised: 6, active: 5 } }, levels),
  samplesOf(served('map.since'), { epoch: 1 }, { nodes: [], partitions: [] }),
  samplesOf(served('map.newer'), { epoch: 1 }),
  samplesOf(served('placement.space'), null, space),
  samplesOf(served('split.space'), null, -1, Infinity),
  samplesOf(served('disk'), { freeBytes: 1 }),
  samplesOf(served('digest.end'), { ...id, slice, compared: false, next: { from: key, bytesLeft: 6 }, problem: 'why' }),
  samplesOf(served('snapshot.begin'), {
    ...{ ...id, snapshotTerm: 3, configurationIndex: 2, configuration: key, machineState },
    ...{ diskSize: { bytes: 10, isCompressed: true }, prefix: { last: key, digest: key } },
  }),
  samplesOf(
    served('backup.confirm'),
    {
      cut: 'c',
      shares: [{ step: 'finish', partition, id: { home: 2, revision: 3, serial: 4 }, revision: 5, branch: 'then' }],
    },
    { type: 'confirmed', partitions: [{ partition, generation: 2, index: 3, keys: 4, bytes: 5, children: [6], mark }] },
  ),
  samplesOf(served('backup.renew'), { cut: 'c' }),
  samplesOf(served('backup.release'), { cut: 'c' }),
  samplesOf(served('backup.succeeded'), { at: 1 }),
  samplesOf(served('backup.stored'), { at: 1 }),
  samplesOf(
    served('view.hold'),
    { cut: 'c', partitions: [partition], pauseMs: 5, readers: [{ ...views, owner: 't' }] },
    { type: 'held', shares: [] },
  ),
  samplesOf(
    served('view.open'),
    {
      ...views,
      owner: 't',
      timeoutMs: 5,
      termStamp: 7,
      parts: [
        { partition, splits: 1, since: viewed },
        { partition, splits: 0, since: null },
      ],
    },
    [{ type: 'opened', position: viewed }, null],
  ),
  samplesOf(served('view.renew'), { ...views, parts: [{ partition, position: viewed }] }, [viewed], [null]),
  samplesOf(served('view.release'), { ids: [views.id] }),
  samplesOf(
    served('view.lookup'),
    { ...views, partition, position: viewed, keys: [Buffer.from('k')], bytesMax: 6, timeoutMs: 5 },
    { type: 'partition_stopped', partition, detail: 'gone' },
  ),
  samplesOf(
    served('view.cut'),
    { from: views.from, to: null, owner: 't', timeoutMs: 5 },
    { name: views.id, parts: [{ partition, splits: 1, position: viewed, holder: 'n1' }] },
    null,
  ),
  samplesOf(served('diagnosis.calls'), { lastMs: 1, prefix: 'p', callers: ['c'], writesOnly: true, samplesMax: 2 }, [
    { item: usage, scale: 1.5 },
  ]),
  samplesOf(served('diagnosis.writers'), [{ hash: 1, revision: 2 }], [caller, null]),
  samplesOf(served('changes.spans'), null, [{ partition, generation: 2, firstIndex: 3, appliedIndex: 4 }]),
  samplesOf(served('watch.results'), { nonce: 'n', results: [{ id: 1, found: changes }] }),
  samplesOf(served('watch.streams'), null, 3, null),
  samplesOf(served('history.lease'), { holds: [[partition, 4]], ranges }),
  samplesOf(served('history.lease'), { holds: [[partition, 4]], ranges: undefined }),
].flat();
