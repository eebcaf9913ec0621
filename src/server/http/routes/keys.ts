/** `/v1/kv`: scans, as a page or as lines, and prefix deletes. */
import { formatETag } from '../../../api/etag.ts';
import { problem } from '../../../api/errors.ts';
import type { OutgoingBody } from '../../../api/schemas.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import type { ScanEvent } from '../../service/scan/delivery.ts';
import { formatMark } from '../../service/scan/mark.ts';
import type { ScanItem } from '../../service/scan/merge.ts';
import { checked } from '../checked-body.ts';
import { failure, refusalFailure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { failsOnStall, plainContext } from '../parse/key-options.ts';
import { parseScan, type ScanCall } from '../parse/scan-query.ts';
import { splitTarget } from '../parse/target.ts';
import { asText } from '../parse/utf8.ts';
import type { Exchange } from '../server/exchange.ts';
import { deletePrefix } from './prefix-delete.ts';
import type { Route } from './route.ts';

export const keysRoute: Route = {
  path: '/v1/kv',
  access: 'token',
  operation: (method) => (method === 'DELETE' ? 'delete_prefix' : 'scan'),
  methods: ['GET', 'HEAD', 'DELETE'],
  serve: (context, exchange, _, memory) =>
    exchange.request.method === 'DELETE' ? deletePrefix(context, exchange) : serveScan(context, exchange, memory),
};

const ndjson = 'application/x-ndjson';
const scanHeaders = ['Flotilla-Scan', 'per-partition', 'Flotilla-Consistency', 'linearizable', 'Vary', 'Accept'];
const snapshotHeaders = scanHeaders.with(1, 'snapshot');
const onlyForPages = failure(
  'invalid_request',
  `mark and consistency=snapshot apply to one page. Request it without "Accept: ${ndjson}".`,
);

async function serveScan(context: HttpContext, exchange: Exchange, memory: RequestMemory): Promise<void> {
  const { headers, url = '' } = exchange.request;
  const call = parseScan({ headers, query: splitTarget(url).query }, context.config.limits);
  if (call.type === 'failure') return exchange.problem(call);
  const requestContext = { ...plainContext(exchange, call.timeoutMs), failOnStall: failsOnStall(headers) };
  if (exchange.request.method === 'GET' && headers.accept?.includes(ndjson) === true) {
    if (call.marked || call.snapshot) return exchange.problem(onlyForPages);
    const scan = context.kv.scanStream(call, requestContext, memory);
    if (scan.type === 'refused') return exchange.problem(refusalFailure(scan));
    return streamLines(context, exchange, call, scan.events);
  }
  const page = await context.kv.scanPage({ ...call, mayBeEmpty: true }, requestContext, memory);
  if (page.type === 'refused') return exchange.problem(refusalFailure(page));
  if (page.type === 'failed') return exchange.problem(outcomeFailure(page.outcome, 'read', ''));
  const items = page.items.filter(({ folder }) => folder === undefined).map((item) => itemInJson(context, call, item));
  const prefixes = call.query.folding && page.items.flatMap(({ folder }) => (folder ? folderInJson(folder) : []));
  const mark = call.marked ? page.mark && formatMark(page.mark) : undefined;
  const body = checked('scan', { items, prefixes, cursor: call.cursorAfterPage(page), mark });
  exchange.json(200, body, [...(call.snapshot ? snapshotHeaders : scanHeaders)]);
}

/** Lines are buffered up to this length before they are sent. */
const writeCharacters = 64 * 1024;

/** Sends one line per item, and a last line that says how the scan ended. */
async function streamLines(
  context: HttpContext,
  exchange: Exchange,
  call: ScanCall,
  events: AsyncIterable<ScanEvent>,
): Promise<void> {
  const stream = exchange.stream(['Content-Type', ndjson, 'Cache-Control', 'no-store', ...scanHeaders]);
  let count = 0;
  let last: ScanItem | undefined;
  let text = '';
  const line = (value: OutgoingBody<'scanLine'>): string => `${JSON.stringify(value)}\n`;
  try {
    for await (const event of events) {
      if (event.type === 'end') {
        return stream.end(text + line({ end: true, count, cursor: event.more ? cursorAfter(call, last) : undefined }));
      }
      if (event.type === 'failed') {
        // The status has been sent, so the error goes in the last line, with a cursor to resume from.
        const { code, detail, partition } = outcomeFailure(event.outcome, 'read', '');
        const error = problem({ code, detail, requestId: exchange.requestId(), partition });
        return stream.end(text + line({ end: false, count, cursor: cursorAfter(call, last), error }));
      }
      for (const item of event.items) {
        if (stream.gone) return;
        text += line(item.folder === undefined ? itemInJson(context, call, item) : folderInJson(item.folder));
        count += 1;
        last = item;
        if (text.length < writeCharacters) continue;
        await stream.write(text);
        text = '';
      }
    }
  } catch (error) {
    exchange.destroy();
    throw error;
  }
}

function cursorAfter(call: ScanCall, last: ScanItem | undefined): string | undefined {
  return last && call.cursorAfter(last.folder ?? last.key);
}

function folderInJson(folder: Uint8Array) {
  const { text, base64 } = asText(folder);
  return { prefix: text, prefixBase64: base64 };
}

/** Every item has the same properties, so V8 uses one shape. JSON omits the undefined ones. */
function itemInJson({ kv }: HttpContext, { query }: ScanCall, item: ScanItem) {
  const { key, record, logTime, leased } = item;
  const { metadata = false } = query;
  const { revision, incarnation, expiresAt, contentType } = record;
  const name = asText(key);
  const value = query.keysOnly ? undefined : asText(record.value);
  return {
    key: name.text,
    keyBase64: name.base64,
    value: value?.text,
    valueBase64: value?.base64,
    revision,
    etag: formatETag(incarnation, revision),
    expiresAt: expiresAt === 0 ? undefined : kv.expiryOf(expiresAt, logTime).toISOString(),
    contentType: metadata && contentType !== '' ? contentType : undefined,
    ttlMs: metadata && expiresAt !== 0 ? Math.max(1, Math.ceil(expiresAt - logTime)) : undefined,
    leased,
  };
}
