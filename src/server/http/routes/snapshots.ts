/** `/v1/snapshots`: opens, renews and releases a snapshot, and gets keys from it. Scans and counts take its id too. */
import { binaryPageType, encodeBinaryPage } from '../../../api/binary-page.ts';
import { snapshotLimits } from '../../../api/limits.ts';
import type { SnapshotIdOutcome } from '../../service/snapshots/snapshots.ts';
import { failure } from '../failure.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { chooseType } from '../parse/accept.ts';
import { parseJsonKey } from '../parse/json-operations.ts';
import { parameter } from '../parse/query.ts';
import { boundParameters, boundsOf } from '../parse/scan-query.ts';
import { endpoint, json, noContent, route, type Reply } from './endpoint.ts';
import { binaryItem, itemInJson } from './scan-items.ts';

const byId = {
  snapshot: parameter((sent) => sent ?? failure('invalid_request', 'Pass the id of the snapshot as ?snapshot=.')),
};

const open = endpoint(
  { query: boundParameters, body: 'none', timed: true },
  async ({ kv, exchange, query, caller }) => {
    const bounds = boundsOf(query);
    exchange.usage.concernsRange(bounds);
    return idReply(await kv.openSnapshot(bounds, caller));
  },
);

const renew = endpoint({ query: byId, body: 'none', timed: true }, async ({ kv, query, caller }) =>
  idReply(await kv.renewSnapshot(query.snapshot, caller)),
);

const release = endpoint({ query: byId }, ({ kv, query, caller }) => {
  return kv.releaseSnapshot(query.snapshot, caller) ?? noContent;
});

const withMetadata = { keysOnly: false, metadata: true };

const get = endpoint({ query: byId, body: 'snapshotKeys', timed: true }, async (request) => {
  const { kv, config, exchange, memory, query, body, caller } = request;
  const keys: Buffer[] = [];
  for (const fields of body.keys) {
    const key = parseJsonKey(fields, config.limits.keyBytesMax);
    if (!Buffer.isBuffer(key)) return key;
    keys.push(key);
  }
  const found = await kv.lookUp({ snapshot: query.snapshot, keys }, caller, memory);
  if (found.type === 'refused') return found;
  if (found.type === 'failed') return outcomeFailure(found.outcome, 'read', '');
  exchange.usage.listed(found.items);
  const unread = found.unread.length > 0 ? found.unread : undefined;
  const headers = ['Vary', 'Accept'];
  if (chooseType(exchange.request.headers.accept, 'application/json', binaryPageType) !== binaryPageType) {
    const items = found.items.map((item) => itemInJson(request, withMetadata, item));
    return json('snapshotItems', { items, unread }, { headers });
  }
  const items = found.items.map((item) => binaryItem(request, withMetadata, item));
  headers.push('Content-Type', binaryPageType, 'Cache-Control', 'no-store');
  return exchange.respond(200, headers, encodeBinaryPage({ unread }, items));
});

function idReply(outcome: SnapshotIdOutcome): Reply {
  if (outcome.type === 'refused') return outcome;
  if (outcome.type === 'failed') return outcomeFailure(outcome.outcome, 'read', '');
  return json('snapshot', { snapshot: outcome.id, ttlMs: snapshotLimits.idleMsMax });
}

export const snapshotRoutes = [
  route('/v1/snapshots', 'token', 'snapshot', { POST: open, DELETE: release }),
  route('/v1/snapshots/renew', 'token', 'snapshot', { POST: renew }),
  route('/v1/snapshots/get', 'token', 'snapshot', { POST: get }),
];
