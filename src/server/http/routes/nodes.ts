/** Adds, readmits and removes nodes. */
import { nodeIdPattern } from '../../../api/member-fields.ts';
import type { NodeAddition } from '../../../cluster/admin/change-types.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { Exchange } from '../server/exchange.ts';
import { failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { readJson } from '../parse/json-body.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import { percentDecode } from '../parse/target.ts';
import { changeCluster, parseChangeCall, readBareCall } from './change.ts';
import type { Route } from './route.ts';

export const nodeRoutes: readonly Route[] = [
  { path: '/v1/cluster/nodes', access: 'join', operation: 'change_cluster', methods: ['POST'], serve: addNode },
  // Before the route whose variable rest would match it.
  nodeRoute('/v1/cluster/nodes/{id}/readmit', 'POST', 'readmit_node'),
  nodeRoute('/v1/cluster/nodes/', 'DELETE', 'remove_node'),
];

async function addNode(context: HttpContext, exchange: Exchange, _: string, memory: RequestMemory): Promise<void> {
  const { limits } = context.config;
  const call = parseChangeCall(exchange, limits);
  if (call.type === 'failure') return exchange.problem(call);
  const body = await readJson(exchange, 'addNode', limits, memory);
  if (body.type === 'aborted') return exchange.abandon();
  if (body.type === 'failure') return exchange.problem(body);
  const { nodeId, http, peer, labels = {}, weight = 1 } = body.value;
  const node: NodeAddition = { nodeId: nodeId as NodeId, http, peer, labels, weight };
  await changeCluster(context, exchange, { change: { type: 'add_node', node }, call });
}

/** A change that needs only the node id in the path. */
function nodeRoute(path: string, method: string, type: 'remove_node' | 'readmit_node'): Route {
  const serve: Route['serve'] = async (context, exchange, variable, memory) => {
    const call = await readBareCall(exchange, context.config.limits, memory);
    if (call.type === 'aborted') return exchange.abandon();
    if (call.type === 'failure') return exchange.problem(call);
    const nodeId = parseNodeId(variable);
    if (nodeId === undefined) return exchange.problem(failure('not_found', 'There is no node with this id.'));
    await changeCluster(context, exchange, { change: { type, nodeId }, call });
  };
  return { path, access: 'admin', operation: 'change_cluster', methods: [method], serve };
}

const nodeIdShape = new RegExp(nodeIdPattern);

function parseNodeId(variable: string): NodeId | undefined {
  const text = percentDecode(variable)?.toString('latin1');
  return text !== undefined && nodeIdShape.test(text) ? (text as NodeId) : undefined;
}
