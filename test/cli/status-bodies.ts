/** Defaults for the fields that a node always sends, so that a script gives only those that its test is about. */
import { ok, type StubResponse } from '../client/support/stub-node.ts';

const replicas = ['n1', 'n2', 'n3'].map((nodeId) => ({ nodeId, role: 'follower', matchIndex: 1, lag: 0, state: 'ok' }));

/** The body of `/v1/cluster`, with a healthy metadata group. */
export function clusterBody(fields: object): object {
  return {
    clusterId: 'c',
    name: 'x',
    nodes: [],
    replication: { target: 3, achieved: 3, pending: 0 },
    metadata: { id: 0, range: [0, 0], leader: 'n1', term: 1, commitIndex: 1, appliedIndex: 1, replicas },
    survival: { nodes: 1, zones: [], summary: '1 node may fail' },
    ...fields,
  };
}

/** A response of `/v1/cluster/operations`. */
export function progress(fields: object): StubResponse {
  return ok({ operations: [], partitioning: { count: 1, target: 1, auto: false, splits: [] }, waiting: [], ...fields });
}
