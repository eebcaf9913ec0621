/**
 * A client that scans key ranges across all partitions, as a stream or page by page. In the history a scan is one read
 * of each key in its range, all with the scan's interval. The keys must come in order, and each only once.
 */
import type { Operation } from '../../history/types.ts';
import type { RequestContext } from '../../../../src/server/service/context.ts';
import type { KvService, ReadMoment } from '../../../../src/server/service/kv-service.ts';
import type { RequestMemory } from '../../../../src/server/service/memory-budget.ts';
import { formatPageCursor, resumeScan } from '../../../../src/server/service/scan/cursor.ts';
import type { ScanRequest } from '../../../../src/server/service/scan/delivery.ts';
import type { ScanItem } from '../../../../src/server/service/scan/merge.ts';
import type { SimTrace } from '../trace.ts';
import { Violation } from '../violation.ts';
import type { SimNode } from '../world/sim-node.ts';
import { clientContext } from './context.ts';
import { callService, type ServiceCallOptions } from './service-call.ts';

export interface ScansOptions extends ServiceCallOptions {
  readonly trace: SimTrace;
  readonly nodes: readonly SimNode[];
  /** The keys to scan. No other key may lie between them. */
  readonly keys: readonly string[];
  /** The mean time between two scans, in ms. 0 turns the client off. */
  readonly everyMs: number;
  readonly timeoutMs: number;
  /** The clock of the history. */
  readonly now: () => number;
  readonly done: (operations: readonly Operation[]) => void;
}

/** Small enough that most scans read each partition several times. */
const chunkKeysMax = 4;
const rangeKeysMax = 12;
const pagedShare = 0.3;
/** The others show one instant. */
const latestShare = 0.5;
/** A scan has no overall deadline. The client gives up after this many timeouts. */
const timeoutsMax = 20;

export class Scans {
  readonly #options: ScansOptions;
  readonly #keys: readonly string[];
  #stopped = false;

  constructor(options: ScansOptions) {
    this.#options = options;
    this.#keys = options.keys.toSorted(byBytes);
  }

  start(): void {
    const { scheduler, random, everyMs } = this.#options;
    if (everyMs === 0) return;
    scheduler.after(random.exponential(everyMs), () => {
      if (!this.#stopped) this.#scan();
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  #scan(): void {
    const { random, nodes, trace, timeoutMs, now } = this.#options;
    const first = random.whole(0, this.#keys.length - 1);
    const keys = this.#keys.slice(first, first + random.whole(1, rangeKeysMax));
    const reverse = random.chance(0.3);
    const query = { from: Buffer.from(keys[0] ?? ''), to: Buffer.from(`${keys.at(-1)}\0`), reverse, keysOnly: false };
    const limit = random.chance(pagedShare) ? random.whole(1, keys.length) : undefined;
    const read = limit === undefined ? readStream : readPages;
    const consistency = random.chance(latestShare) ? 'latest' : undefined;
    const node = random.pick(nodes);
    const call = now();
    trace.note(() => `scan by ${node.nodeId} of ${keys.join(', ')}`);
    callService(
      this.#options,
      {
        node,
        limits: { scanBytesMax: 1, scanPieceKeysMax: random.whole(1, chunkKeysMax), scanPiecesAtOnce: 3 },
        waitMs: timeoutsMax * timeoutMs,
        run: (kv, memory) => read(kv, { query, limit, consistency }, clientContext(timeoutMs), memory),
      },
      (reply) => {
        // A scan that failed shows nothing.
        const items = reply.type === 'response' ? reply.result : undefined;
        if (items !== undefined) this.#record(node, { keys, reverse, call }, items);
        this.start();
      },
    );
  }

  #record(
    node: SimNode,
    { keys, reverse, call }: { readonly keys: readonly string[]; readonly reverse: boolean; readonly call: number },
    items: readonly ScanItem[],
  ): void {
    const { trace, now, done, violated } = this.#options;
    const found = items.map(({ key }) => Buffer.from(key).toString());
    trace.text(`scan ${found.join()}`);
    const sorted = [...new Set(found)].sort(byBytes);
    if ((reverse ? sorted.reverse() : sorted).join() !== found.join()) {
      return violated(new Violation('scan', `${node.nodeId} gave the keys ${found.join(', ')}`));
    }
    const returned = now();
    done(keys.map((key) => readOf(key, items[found.indexOf(key)], { call, return: returned })));
  }
}

/** Undefined if a partition did not respond. */
async function readStream(
  kv: KvService,
  request: ScanRequest & ReadMoment,
  context: RequestContext,
  memory: RequestMemory,
): Promise<ScanItem[] | undefined> {
  const stream = kv.scanStream(request, context, memory);
  if (stream.type === 'refused') throw new Error(`a scan was refused: ${stream.detail}`);
  const items: ScanItem[] = [];
  for await (const event of stream.events) {
    if (event.type === 'failed') return undefined;
    if (event.type === 'items') items.push(...event.items);
  }
  return items;
}

/** Undefined if a partition did not respond. */
async function readPages(
  kv: KvService,
  { query, ...request }: ScanRequest & ReadMoment,
  context: RequestContext,
  memory: RequestMemory,
): Promise<ScanItem[] | undefined> {
  const items: ScanItem[] = [];
  for (let cursor: string | undefined; ;) {
    const rest = cursor === undefined ? query : resumeScan(query, cursor);
    const page =
      'type' in rest ? rest : await kv.scanPage({ ...request, query: rest, mayBeEmpty: true }, context, memory);
    if (page.type === 'refused') throw new Error(`a scan was refused: ${page.detail}`);
    if (page.type === 'failed') return undefined;
    items.push(...page.items);
    cursor = formatPageCursor(query, page);
    if (cursor === undefined) return items;
  }
}

export function readOf(
  key: string,
  item: Pick<ScanItem, 'record' | 'logTime'> | undefined,
  interval: Pick<Operation, 'call' | 'return'>,
): Operation {
  const read = { process: 'scan', op: 'get', key, input: null, outcome: 'ok', ...interval } as const;
  if (item === undefined) return { ...read, output: null };
  const { value, revision, expiresAt } = item.record;
  return { ...read, output: { value: Buffer.from(value).toString(), revision, expiresAt }, at: item.logTime };
}

function byBytes(one: string, other: string): number {
  return Buffer.compare(Buffer.from(one), Buffer.from(other));
}
