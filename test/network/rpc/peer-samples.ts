/** One valid message of each form, for the peer calls whose codecs share parts. */
import { statusRpc } from '../../../src/cluster/admin/status.ts';
import { transferRpc } from '../../../src/cluster/admin/transfer-messages.ts';
import { formationPrepareRpc } from '../../../src/cluster/bootstrap/formation-messages.ts';
import { joinApprovalRpc } from '../../../src/cluster/controller/members/join-messages.ts';
import { forwardRpc } from '../../../src/cluster/routing/forwarding.ts';
import { LeaderCalls } from '../../../src/cluster/routing/leader-calls.ts';
import * as digest from '../../../src/cluster/scrub/digest-messages.ts';
import { digestHistoryRpc } from '../../../src/cluster/scrub/history-exchange.ts';
import * as snapshot from '../../../src/cluster/snapshot/snapshot-messages.ts';
import { defaults } from '../../../src/config/config.ts';
import * as field from '../../../src/network/rpc/fields.ts';
import type { Rpc } from '../../../src/network/rpc/rpc.ts';
import { systemClock } from '../../../src/server/node/clock.ts';
import * as backup from '../../../src/server/service/backup/messages.ts';
import { KeyRanges } from '../../../src/core/kv/key-ranges.ts';
import { pollRpc, resultsRpc } from '../../../src/server/service/watch/poll-messages.ts';
import { changesRpc } from '../../../src/server/service/watch/changes-messages.ts';
import { samplesOf, type Sample } from './sample.ts';

function leaderCallRpc(): Rpc<unknown, unknown> {
  const registered: Rpc<unknown, unknown>[] = [];
  const server = { register: (rpc: Rpc<unknown, unknown>) => registered.push(rpc) };
  const call = { kind: 'leader call', payload: field.anyFields, result: field.anyFields };
  new LeaderCalls({ clock: systemClock, limits: defaults.limits } as never).register(server as never, call as never);
  return registered[0]!;
}

const key = Buffer.from('key');
const [partition, hex] = [1, 'a'.repeat(32)];
const hint = { nodeId: 'n2', term: 3 };
const refused = { type: 'refused', reason: 'why' };
const id = { partition, from: 1, to: 2, term: 3, index: 4 };
const ranges = new KeyRanges([{ from: Buffer.from('a'), to: Buffer.from('b') }]);
const point = { generation: 1, index: 4 };
const totals = { keys: 1, bytes: 2 };
const machineState = { appliedIndex: 4, appliedTerm: 3, logTime: 5, ...totals, expiring: 0, remembered: 0 };
const share = { step: 'finish', partition, id: { home: 2, revision: 3 }, revision: 4, branch: 'then' };
const configuration = {
  ...{ voters: [1], votersOutgoing: [], learners: [], replicaIdMax: 1, generation: 1 },
  hosts: new Map([[1, 'n1']]),
};
const record = { id: 1, epoch: 2, incarnation: 1, replicas: [{ replicaId: 1, nodeId: 'n1' }], preferredLeader: 'n1' };
const approval = {
  ...{ nonce: hex, clusterId: hex, founding: 'list', stay: 1, levels: { promised: 2, active: 2 }, authPromised: true },
  map: { nodes: [], partitions: [{ record, revision: 1 }] },
  tombstones: [{ partition, configuration }],
};
const replica = {
  ...{ partition, role: 'leader', state: 'ok', term: 3, leader: 'n1', lastIndex: 4, commitIndex: 4, appliedIndex: 4 },
  ...{ ...totals, followers: [{ nodeId: 'n2', matchIndex: 4 }] },
};
const unchanged = { type: 'unchanged', partition, ranges: [{ from: key, to: key, ...point, expiresAt: 0 }] };
const put = { type: 'put', key, value: key, contentType: 'text/plain', generation: 1, revision: 2 };

export const samples: readonly Sample[] = [
  samplesOf(
    transferRpc,
    { partition, to: 'n2', remainingMs: 5 },
    { type: 'done', partition, leader: 'n2', term: 3 },
    { type: 'not_leader', partition, hint },
    { type: 'not_leader', partition, hint: undefined },
    { type: 'refused', partition, detail: 'why' },
  ),
  samplesOf(leaderCallRpc(), { partition, payload: {}, remainingMs: 5 }, { type: 'not_leader', hint }),
  samplesOf(
    forwardRpc({ partition: () => undefined } as never),
    { request: unchanged, hops: 1, remainingMs: 5 },
    { type: 'not_leader', partition, hint, http: 'http://n2' },
  ),
  samplesOf(statusRpc, null, [replica]),
  samplesOf(joinApprovalRpc, approval, { type: 'admitted' }, refused),
  samplesOf(
    formationPrepareRpc,
    { clusterId: hex, founding: 'list', nonce: hex, level: 2 },
    { type: 'prepared' },
    refused,
  ),
  samplesOf(digest.digestBeginRpc, id, { type: 'begun' }, { type: 'busy' }, { type: 'passed' }, refused),
  samplesOf(
    digest.digestResultRpc,
    id,
    { type: 'reading' },
    { type: 'taken', term: 3, version: 1, sum: key, records: 1, bytes: 2, miscounted: 'keys' },
    refused,
  ),
  samplesOf(
    digestHistoryRpc,
    [1],
    [{ partition: 1, keptMs: 9, endedMs: null, position: { from: key, bytesLeft: 5 }, positionMs: 2 }],
  ),
  samplesOf(digest.digestEndRpc, { ...id, compared: true }, { type: 'ended' }, refused),
  samplesOf(digest.digestDiffersRpc, { ...id, version: 1, sum: key, holders: [1] }, { type: 'believed' }, refused),
  samplesOf(
    snapshot.snapshotBeginRpc,
    { ...id, snapshotTerm: 3, configurationIndex: 0, configuration: key, machineState },
    { type: 'go', after: key, sequence: 1, windowBytes: 9, offset: 2, stagedBytes: 5 },
    { type: 'preparing' },
    { type: 'compare', last: key },
    { type: 'not_needed' },
    { type: 'busy' },
    refused,
  ),
  samplesOf(
    snapshot.snapshotChunkRpc,
    { ...id, sequence: 1, after: key, last: key, offset: 0, records: key },
    { type: 'staged', heldMs: 2, stagingMs: 1 },
    refused,
  ),
  samplesOf(
    snapshot.snapshotFragmentRpc,
    { ...id, sequence: 1, after: key, offset: 0, records: key },
    { type: 'staged', heldMs: 2, stagingMs: 1 },
  ),
  samplesOf(
    snapshot.snapshotEndRpc,
    { ...id, last: key, ...totals, total: 3 },
    { type: 'installed' },
    { type: 'not_needed' },
    refused,
  ),
  samplesOf(
    changesRpc,
    { partition, after: point, bytesMax: 9, waitMs: 5 },
    { type: 'changes', through: point, entries: [{ index: 4, changes: [put] }] },
    { type: 'too_old', detail: 'why' },
  ),
  samplesOf(
    changesRpc,
    { partition, after: point, bytesMax: 9, waitMs: 0, ranges },
    { type: 'changes', through: point, entries: [{ index: 4, changes: [put], ordinals: [2] }] },
  ),
  samplesOf(
    pollRpc,
    {
      nonce: 'n',
      polls: [
        {
          id: 1,
          partition,
          after: point,
          waitMs: 5,
          goalIndex: 7,
          filter: { version: 3, previous: 2, differsAfter: 4, ranges },
        },
        { id: 2, partition, after: point, waitMs: 5, goalIndex: undefined, filter: 3 },
      ],
    },
    [{ id: 1, found: { type: 'not_here' } }],
    null,
  ),
  samplesOf(resultsRpc, { nonce: 'n', results: [{ id: 1, found: { type: 'not_here' }, leader: hint }] }),
  samplesOf(backup.holdRpc, { cut: 'c', partitions: [partition], pauseMs: 5 }, { type: 'held', shares: [share] }),
  samplesOf(
    backup.confirmRpc,
    { cut: 'c', shares: [share] },
    {
      type: 'confirmed',
      partitions: [{ partition, generation: 1, index: 4, ...totals, mark: { index: 4, fingerprint: 5, logTime: 6 } }],
    },
    backup.failed('busy'),
  ),
  samplesOf(
    backup.pageRpc,
    { cut: 'c', partition, from: key },
    { type: 'page', records: [{ key, value: key, contentType: 'a/b', ttlMs: 0 }], expired: 0, leased: 0, next: key },
  ),
  samplesOf(
    backup.confirmRpc,
    { cut: 'c', shares: [] },
    {
      type: 'confirmed',
      partitions: [{ partition, generation: 1, index: 4, ...totals, mark: { index: 4, fingerprint: 5, logTime: 6 } }],
    },
  ),
  samplesOf(
    backup.changesRpc,
    { cut: 'c', since: [{ partition, index: 4, fingerprint: 5, logTime: 6 }] },
    { type: 'changes', counts: [{ partition, keys: 2 }] },
    { type: 'unknown', cause: 'compacted', partition },
  ),
  samplesOf(
    backup.pageRpc,
    { cut: 'c', partition, from: key, changes: true },
    { type: 'page', records: [backup.deletion(key)], expired: 0, leased: 0, next: null },
  ),
].flat();
