/** The routes that say who causes the load, what takes the space, and who changed a key. */
import { reportRows, topLimits, topSorts } from '../../../api/limits.ts';
import { parseIsoTime } from '../../../base/iso-time.ts';
import { changeInJson, sizeInJson, topInJson } from '../diagnosis-json.ts';
import { isRefusal } from '../../service/refusal.ts';
import { failure, type Failure } from '../failure.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { bytes, parameter, period, text, wholeNumber } from '../parse/query.ts';
import { endpoint, json, route, type Request } from './endpoint.ts';

const allKeys = Buffer.alloc(0);
/** A search may read every log. */
const searchTimeoutMsDefault = 20_000;

const topParameters = {
  last: period({ msDefault: topLimits.lastMsDefault, msMax: topLimits.lastMsMax }),
  limit: wholeNumber(topLimits.rowsMax),
  sort: parameter(parseSort),
  prefix: bytes,
  caller: text,
};

const getTop = endpoint({ query: topParameters, timed: true }, async ({ diagnosis, query, caller }) => {
  const { last: lastMs, limit = topLimits.rowsDefault, sort, prefix = allKeys } = query;
  const report = await diagnosis.top({ lastMs, limit, sort, prefix, caller: query.caller || undefined }, caller);
  return isRefusal(report) ? report : json('clusterTop', topInJson(report, lastMs, diagnosis.tokenNames()));
});

const sizesParameters = { prefix: bytes, delimiter: bytes, limit: wholeNumber(reportRows.max), cursor: text };

const getSizes = endpoint({ query: sizesParameters, timed: true }, async (request) => {
  const { diagnosis, query, caller, memory } = asScan(request);
  const { prefix = allKeys, delimiter = Buffer.from('/'), limit = reportRows.default } = query;
  if (delimiter.length === 0) return failure('invalid_request', 'The delimiter is empty. Omit it for "/".');
  const sizes = await diagnosis.sizes({ prefix, delimiter, limit, cursor: query.cursor || undefined }, caller, memory);
  if (sizes.type === 'refused') return sizes;
  if (sizes.type === 'failed') return outcomeFailure(sizes.outcome, 'read', '');
  const names = diagnosis.tokenNames();
  const entries = sizes.entries.map((entry) => sizeInJson(entry, names));
  return json('clusterSizes', {
    keys: sizes.keys,
    bytes: sizes.bytes,
    entries,
    cursor: sizes.cursor,
    missing: sizes.missing,
  });
});

const changesParameters = {
  key: bytes,
  prefix: bytes,
  limit: wholeNumber(reportRows.max),
  until: parameter(parseUntil),
  revision: wholeNumber(Number.MAX_SAFE_INTEGER),
};

const listChanges = endpoint({ query: changesParameters, timed: true }, async (request) => {
  const { diagnosis, query, caller, memory } = asScan(request);
  const { key, prefix, limit = reportRows.default, until: untilMs, revision } = query;
  if ((key === undefined) === (prefix === undefined) || key?.length === 0) {
    return failure('invalid_request', 'Pass either a key or a prefix. Only the prefix may be empty.');
  }
  const target = { type: key === undefined ? 'prefix' : 'key', bytes: key ?? prefix ?? allKeys } as const;
  const { timeoutMs = searchTimeoutMsDefault } = caller;
  const report = await diagnosis.changes({ target, limit, untilMs, revision }, { ...caller, timeoutMs }, memory);
  if (isRefusal(report)) return report;
  const names = diagnosis.tokenNames();
  const changes = report.changes.map((change) => changeInJson(change, names));
  const horizons = report.horizons.map(({ partition, reason, detail, sinceMs }) => {
    return { partition, reason, detail, since: sinceMs === undefined ? undefined : new Date(sinceMs).toISOString() };
  });
  return json('clusterChanges', { changes, more: report.more, horizons, missing: report.missing });
});

export const diagnosisRoutes = [
  route('/v1/cluster/top', 'admin', 'cluster', { GET: getTop }),
  route('/v1/cluster/sizes', 'admin', 'cluster', { GET: getSizes }),
  route('/v1/cluster/changes', 'admin', 'cluster', { GET: listChanges }),
];

/** A search of keys or logs must not pass for a status request in `top`, which ranks a few of those last. */
function asScan<Search extends Pick<Request, 'exchange'>>(request: Search): Search {
  request.exchange.usage.operation = 'scan';
  return request;
}

function parseSort(sent = 'cost'): (typeof topSorts)[number] | Failure {
  const sort = topSorts.find((one) => one === sent);
  return sort ?? failure('invalid_request', `sort must be one of ${topSorts.join(', ')}.`);
}

/** An unescaped `+` arrives as a space. */
function parseUntil(sent: string | undefined): number | undefined | Failure {
  if (sent === undefined) return undefined;
  const ms = parseIsoTime(sent.replace(/ (?=\d\d:\d\d$)/, '+'));
  if (ms !== undefined && ms >= 0) return ms;
  return failure('invalid_request', 'until must be a valid time with a zone, such as 2030-01-31T12:00:00Z.');
}
