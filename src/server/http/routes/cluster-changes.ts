/** The routes that change the cluster. */
import { nodeIdPattern } from '../../../api/member-fields.ts';
import { unreachable } from '../../../base/assert.ts';
import { canonicalSerial } from '../../../base/serial-numbers.ts';
import type { ClusterChange, ClusterChangeOutcome, PlanSummary } from '../../../cluster/admin/change-types.ts';
import type { TransferOutcome } from '../../../cluster/admin/transfer-types.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { metadataPartition } from '../../service/guarded-admin.ts';
import { isRefusal } from '../../service/refusal.ts';
import { failure, isFailure, type Failure } from '../failure.ts';
import { unavailable, unknownOutcome } from '../outcome-failure.ts';
import { flag, parameter } from '../parse/query.ts';
import { percentDecode } from '../parse/target.ts';
import { endpoint, json, route, type Reply, type Request } from './endpoint.ts';

/** A change that needs no body refuses one, because it might ask for a dry run. */
const planned = { query: { dry_run: flag }, timed: true, body: 'none' } as const;
type PlannedRequest = Request<Pick<typeof planned, 'query'>>;

const addNode = endpoint({ ...planned, body: 'addNode' }, (request) => {
  const { nodeId, http, peer, labels = {}, weight = 1 } = request.body;
  return change(request, { type: 'add_node', node: { nodeId: nodeId as NodeId, http, peer, labels, weight } });
});

const removeNode = endpoint(planned, (request) => changeNode(request, 'remove_node'));
const cancelDrain = endpoint(planned, (request) => changeNode(request, 'cancel_drain'));
const readmitNode = endpoint(planned, (request) => changeNode(request, 'readmit_node'));
const rebalance = endpoint(planned, (request) => change(request, { type: 'rebalance' }));

const setReplicas = endpoint({ ...planned, body: 'setReplicas' }, (request) =>
  change(request, { type: 'set_replicas', factor: request.body.factor }),
);

/** It shares its route with the list of the partitions. */
export const setPartitions = endpoint({ ...planned, body: 'setPartitions' }, (request) => {
  const { count, auto } = request.body;
  if (count === undefined && auto === undefined) return failure('invalid_request', 'Send count, auto or both.');
  return change(request, { type: 'set_partitions', count, auto });
});

const splitPartition = endpoint(planned, (request) => {
  const partition = partitionIn(request.variable);
  return isFailure(partition) ? partition : change(request, { type: 'split_partition', partition });
});

const cancelQuery = { partition: parameter(parseCancelled), ...planned.query };

const cancelSplits = endpoint({ ...planned, query: cancelQuery }, (request) =>
  change(request, { type: 'cancel_splits', partition: request.query.partition }),
);

const revokeCertificate = endpoint({ ...planned, body: 'revokeCertificate' }, (request) => {
  const { serial, force = false } = request.body;
  return change(request, { type: 'revoke_certificate', serial: canonicalSerial(serial), force });
});

const finalizeUpgrade = endpoint({ timed: true, body: 'none' }, async ({ admin, principal, deadlineAt }) => {
  const outcome = await admin.finalizeUpgrade(principal, deadlineAt);
  if (isRefusal(outcome)) return outcome;
  return outcome.type === 'finalized' ? json('upgrade', outcome.status) : changeFailure(outcome, false);
});

const moveLeader = endpoint({ timed: true, body: 'moveLeader' }, async (request) => {
  const { admin, principal, variable, body, deadlineAt } = request;
  const partition = partitionIn(variable);
  if (isFailure(partition)) return partition;
  const outcome = await admin.transferLeadership(principal, partition, body.nodeId as NodeId, deadlineAt);
  if (isRefusal(outcome)) return outcome;
  if (outcome.type !== 'done') return transferFailure(outcome);
  const { leader, term } = outcome;
  const headers = ['Flotilla-Partition', String(partition), 'Flotilla-Term', String(term), 'Flotilla-Leader', leader];
  return json('leader', { id: partition, leader, term }, { headers });
});

const prepareStop = endpoint({ query: planned.query, body: 'none' }, async ({ admin, principal, variable, query }) => {
  const nodeId = nodeIn(variable);
  if (isFailure(nodeId)) return nodeId;
  const outcome = await admin.prepareStop(principal, nodeId, { dryRun: query.dry_run });
  if (isRefusal(outcome)) return outcome;
  if (outcome.type === 'done') return json('stopDecision', { mayStop: true, allStopping: false });
  if (outcome.type !== 'waiting') return changeFailure(outcome, false);
  return json('stopDecision', { mayStop: false, allStopping: outcome.allStopping, reason: outcome.reason });
});

export const clusterChangeRoutes = [
  route('/v1/cluster/nodes', 'join', 'change_cluster', { POST: addNode }),
  route('/v1/cluster/nodes/', 'admin', 'change_cluster', { DELETE: removeNode }),
  route('/v1/cluster/nodes/{id}/readmit', 'admin', 'change_cluster', { POST: readmitNode }),
  route('/v1/cluster/drains/{id}/cancel', 'admin', 'change_cluster', { POST: cancelDrain }),
  route('/v1/cluster/stops/{id}/prepare', 'join', 'change_cluster', { POST: prepareStop }),
  route('/v1/cluster/rebalance', 'admin', 'change_cluster', { POST: rebalance }),
  route('/v1/cluster/replicas', 'admin', 'change_cluster', { PUT: setReplicas }),
  route('/v1/cluster/certificates/revoke', 'admin', 'change_cluster', { POST: revokeCertificate }),
  route('/v1/cluster/upgrade/finalize', 'admin', 'change_cluster', { POST: finalizeUpgrade }),
  route('/v1/cluster/partitions/{id}/leader', 'admin', 'change_cluster', { POST: moveLeader }),
  route('/v1/cluster/partitions/{id}/split', 'admin', 'change_cluster', { POST: splitPartition }),
  route('/v1/cluster/splits/cancel', 'admin', 'change_cluster', { POST: cancelSplits }),
];

/** Makes the change, or only plans it in a dry run, and replies with the plan. */
async function change({ admin, principal, query, deadlineAt }: PlannedRequest, wanted: ClusterChange): Promise<Reply> {
  const dryRun = query.dry_run;
  const outcome = await admin.changeCluster(principal, wanted, { dryRun, deadlineAt });
  if (isRefusal(outcome)) return outcome;
  if (outcome.type !== 'accepted') return changeFailure(outcome, dryRun);
  return json('plan', { plan: planInJson(outcome.plan) }, { status: dryRun ? 200 : 202 });
}

/** Only the canonical form, so that 01 and 1.0 are not aliases of partition 1. */
function partitionIn(variable: string): PartitionId | Failure {
  if (/^(?:0|[1-9][0-9]{0,8})$/.test(variable)) return Number(variable) as PartitionId;
  return failure('not_found', 'There is no partition with this id.');
}

/** An empty value, as from an unset shell variable, must not mean all splits. */
function parseCancelled(sent: string | undefined): PartitionId | undefined | Failure {
  if (sent === undefined) return undefined;
  if (/^\d+$/.test(sent)) return partitionIn(sent);
  return failure('invalid_request', 'partition must be a partition number. Omit it to cancel all splits.');
}

const nodeIdShape = new RegExp(nodeIdPattern);

function nodeIn(variable: string): NodeId | Failure {
  const nodeId = percentDecode(variable)?.toString('latin1') ?? '';
  return nodeIdShape.test(nodeId) ? (nodeId as NodeId) : failure('not_found', 'There is no node with this id.');
}

/** A change that needs only the node id in the path. */
async function changeNode(
  request: PlannedRequest,
  type: 'remove_node' | 'cancel_drain' | 'readmit_node',
): Promise<Reply> {
  const nodeId = nodeIn(request.variable);
  return isFailure(nodeId) ? nodeId : change(request, { type, nodeId });
}

function planInJson({ moves, replicas, bytes, fraction, ideal, risks, splits, survival }: PlanSummary) {
  const movesInJson = moves.map((move) => {
    return { partition: move.partition, from: move.from ?? null, to: move.to ?? null, bytes: move.bytes };
  });
  return { moves: movesInJson, replicas, bytes, fraction, ideal, risks, splits, survival };
}

function changeFailure(outcome: Exclude<ClusterChangeOutcome, { type: 'accepted' }>, dryRun: boolean): Failure {
  const { type, detail } = outcome;
  switch (type) {
    case 'refused':
      return failure('change_refused', detail, outcome.mayPass === true ? { retryable: true } : undefined);
    case 'not_found':
    case 'feature_not_enabled':
      return failure(type, detail);
    case 'no_leader':
      return unavailable('no_leader', detail, metadataPartition);
    case 'unknown':
      // A dry run changes nothing, so its outcome is never unknown. It is reported as having found no leader.
      if (dryRun) return unavailable('no_leader', detail, metadataPartition);
      return unknownOutcome({ partition: metadataPartition, detail });
    default:
      return unreachable(type);
  }
}

function transferFailure(outcome: Exclude<TransferOutcome, { type: 'done' }>): Failure {
  switch (outcome.type) {
    case 'not_found':
      return failure('not_found', outcome.detail);
    case 'refused': {
      const { partition, detail } = outcome;
      return failure('invalid_request', detail, { partition, headers: ['Flotilla-Partition', String(partition)] });
    }
    case 'no_leader':
      return unavailable(outcome.type, outcome.detail, outcome.partition);
    case 'not_moved':
      return unavailable('leader_not_moved', outcome.detail, outcome.partition);
    case 'unknown':
      return unknownOutcome(outcome);
    default:
      return unreachable(outcome);
  }
}
