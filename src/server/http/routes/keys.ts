/** `/v1/kv`: scans, as a page or as lines, and prefix deletes. */
import { binaryPageType, encodeBinaryPage } from '../../../api/binary-page.ts';
import { problem } from '../../../api/errors.ts';
import type { OutgoingBody } from '../../../api/schemas.ts';
import { costOfKeys } from '../../../cluster/scheduler/range-queue.ts';
import { bytesToEncode } from '../../service/memory-budget.ts';
import type { ScanEvent } from '../../service/scan/delivery.ts';
import { formatMark } from '../../service/scan/mark.ts';
import type { ScanItem } from '../../service/scan/merge.ts';
import { failure, isFailure } from '../failure.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { chooseType } from '../parse/accept.ts';
import { failsOnStall } from '../parse/key-options.ts';
import { parseScan, scanParameters, type ScanCall } from '../parse/scan-query.ts';
import { asText } from '../parse/utf8.ts';
import { endpoint, json, route, type Reply, type Request } from './endpoint.ts';
import { deletePrefix } from './many-keys.ts';
import { binaryItem, itemInJson } from './scan-items.ts';
import { oneLineJson } from '../json-line.ts';

const input = { query: scanParameters, timed: true } as const;

export const keysRoute = route('/v1/kv', 'token', (method) => (method === 'DELETE' ? 'delete_prefix' : 'scan'), {
  GET: endpoint(input, serveScan),
  DELETE: deletePrefix,
});

const ndjson = 'application/x-ndjson';
const scanHeaders = ['Flotilla-Scan', 'per-partition', 'Flotilla-Consistency', 'linearizable', 'Vary', 'Accept'];
const snapshotHeaders = scanHeaders.with(1, 'snapshot');
const onlyForPages = failure('invalid_request', `A mark applies to one page. Request it without "Accept: ${ndjson}".`);

async function serveScan(request: Request<typeof input>): Promise<Reply> {
  const { kv, exchange, memory, query, caller } = request;
  const { method, headers } = exchange.request;
  const call = parseScan(query, headers);
  if (isFailure(call)) return call;
  exchange.usage.concernsRange(call.query);
  const context = { ...caller, timeoutMs: request.timeoutMs, failOnStall: failsOnStall(headers) };
  const alternatives = method === 'GET' ? [ndjson, binaryPageType] : [binaryPageType];
  const type = chooseType(headers.accept, 'application/json', ...alternatives);
  if (type === ndjson) {
    if (call.marked) return onlyForPages;
    const scan = kv.scanStream(call, context, memory);
    if (scan.type === 'refused') return scan;
    return streamLines(request, call, scan);
  }
  const isBinary = type === binaryPageType;
  const page = await kv.scanPage({ ...call, mayBeEmpty: true, isBinary }, context, memory);
  if (page.type === 'refused') return page;
  if (page.type === 'failed') return outcomeFailure(page.outcome, 'read', '');
  exchange.usage.listed(page.items);
  if (page.items.length >= pacedItemsMin) await exchange.takeSchedulerTurn(costOfKeys(page.items.length));
  const items = page.items.filter(({ folder }) => folder === undefined);
  const prefixes = call.query.folding && page.items.flatMap(({ folder }) => (folder ? folderInJson(folder) : []));
  const mark = call.marked ? page.mark && formatMark(page.mark) : undefined;
  const fields = { prefixes, cursor: call.cursorAfterPage(page), mark, snapshot: page.snapshot };
  const sent = [...(page.isInstant ? snapshotHeaders : scanHeaders)];
  if (!isBinary) {
    return json(
      'scan',
      { items: items.map((item) => itemInJson(request, call.query, item)), ...fields },
      { headers: sent },
    );
  }
  const listed = items.map((item) => binaryItem(request, call.query, item));
  sent.push('Content-Type', binaryPageType, 'Cache-Control', 'no-store');
  return exchange.respond(200, sent, encodeBinaryPage(fields, listed));
}

/**
 * Concurrent scans get their pages at about the same time, and must not all encode them in one turn. This is about the
 * number of items in one write of a stream.
 */
const pacedItemsMin = 256;

/** Lines are buffered up to this length before they are sent. */
const writeCharacters = 64 * 1024;

/** The line of a smaller value fits the memory that every request has. */
const reservedValueBytesMin = 8 * 1024;

/** Sends one line per item, and a last line that says how the scan ended. */
async function streamLines(
  request: Request<typeof input>,
  call: ScanCall,
  { events, isInstant }: { readonly events: AsyncIterable<ScanEvent>; readonly isInstant: boolean },
): Promise<void> {
  const { exchange, memory } = request;
  const stream = exchange.stream([
    'Content-Type',
    ndjson,
    'Cache-Control',
    'no-store',
    ...(isInstant ? snapshotHeaders : scanHeaders),
  ]);
  let count = 0;
  let last: ScanItem | undefined;
  let text = '';
  const line = (value: OutgoingBody<'scanLine'>): string => `${oneLineJson(value)}\n`;
  // The status has been sent, so the error goes in the last line, with a cursor to resume from.
  const fail = ({ outcome, snapshot }: Extract<ScanEvent, { type: 'failed' }>): void => {
    const { code, detail, partition } = outcomeFailure(outcome, 'read', '');
    const error = problem({ code, detail, requestId: exchange.requestId(), partition });
    stream.end(text + line({ end: false, count, cursor: cursorAfter(call, last), snapshot, error }));
  };
  try {
    for await (const event of events) {
      if (event.type === 'end') {
        return stream.end(text + line({ end: true, count, cursor: event.more ? cursorAfter(call, last) : undefined }));
      }
      if (event.type === 'failed') return fail(event);
      exchange.usage.listed(event.items);
      for (const item of event.items) {
        if (stream.gone) return;
        const { value } = item.record;
        const reserved = value.length < reservedValueBytesMin ? 0 : bytesToEncode(value);
        if (reserved > 0 && !memory.maybeHold(memory.bytes + reserved)) {
          return fail({ type: 'failed', outcome: memory.refusal });
        }
        text += line(item.folder === undefined ? itemInJson(request, call.query, item) : folderInJson(item.folder));
        count += 1;
        last = item;
        if (text.length >= writeCharacters) {
          await stream.write(text);
          text = '';
          await exchange.takeSchedulerTurn(costOfKeys(pacedItemsMin));
        }
        if (reserved > 0) memory.maybeReserve(-reserved);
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
