/** The reads that promise one instant. A read that fails halfway is checked as far as it has come. */
import { successor } from '../../../../../src/base/bytes.ts';
import { splitCountCursor } from '../../../../../src/server/service/scan/at-instant.ts';
import { formatPageCursor, resumeScan, startAfter } from '../../../../../src/server/service/scan/cursor.ts';
import type { ScanEvent } from '../../../../../src/server/service/scan/delivery.ts';
import type { ScanItem, ScanQuery } from '../../../../../src/server/service/scan/merge.ts';
import { Violation } from '../../violation.ts';
import { prefixQuery, sleep } from '../../workload/client.ts';
import type { TransactionWorkloadOptions } from '../../workload/transactions.ts';
import type { ReaderCall, ReaderCalls } from './calls.ts';
import type { CheckedRead, InstantChecker, Sighting } from '../../checkers/instant-checker.ts';
import { countSighting, lookUpSighting, scanSighting } from '../../checkers/sightings.ts';
import { keysOf } from './writers.ts';

/** The calls that share one instant. */
interface Reading {
  readonly prefix: string;
  /** Starts again with each attempt, until one has a result. */
  check: CheckedRead;
  hasInstant: boolean;
  /** The id of an explicit snapshot. */
  snapshot: string | undefined;
  /** The mean time that the client takes between two results. */
  readonly thinkMs: number;
  readonly sightings: Sighting[];
}

const firstReads = ['page', 'page', 'pages', 'pages', 'stream', 'count', 'snapshot', 'snapshot'] as const;
const readsById = ['page', 'pages', 'stream', 'count', 'lookUp', 'lookUp', 'renew'] as const;
const streamAttemptsMax = 3;
const snapshotReadsMax = 4;
const thinkMsMax = 400;

export class SnapshotReaders {
  readonly #options: TransactionWorkloadOptions;
  readonly #calls: ReaderCalls;
  readonly #checker: InstantChecker;
  readonly #reads = {
    page: (reading: Reading) => this.#page(reading),
    pages: (reading: Reading) => this.#pages(reading),
    stream: (reading: Reading) => this.#stream(reading),
    count: (reading: Reading) => this.#count(reading),
    snapshot: (reading: Reading) => this.#snapshot(reading),
    lookUp: (reading: Reading) => this.#lookUp(reading),
    renew: (reading: Reading) => this.#renew(reading),
  };

  constructor(options: TransactionWorkloadOptions, calls: ReaderCalls, checker: InstantChecker) {
    this.#options = options;
    this.#calls = calls;
    this.#checker = checker;
  }

  /** One read of a random kind. Rejects with a Violation. */
  async read(prefix: string): Promise<void> {
    const { random } = this.#options;
    const check = this.#checker.beginRead();
    const thinkMs = random.magnitude(5, thinkMsMax);
    const reading: Reading = { prefix, check, hasInstant: false, snapshot: undefined, thinkMs, sightings: [] };
    await this.#reads[random.pick(firstReads)](reading);
    reading.check.ended(reading.sightings);
  }

  async #snapshot(reading: Reading): Promise<void> {
    const { random } = this.#options;
    const bounds = prefixQuery(Buffer.from(reading.prefix));
    const opened = await this.#calls.retry(this.#timed(reading, (kv, context) => kv.openSnapshot(bounds, context)));
    if (opened === undefined) return;
    this.#responded(reading);
    reading.snapshot = opened.id;
    for (let left = random.whole(2, snapshotReadsMax); left > 0; left -= 1) {
      await this.#think(reading);
      await this.#reads[random.pick(readsById)](reading);
    }
    await this.#release(reading.snapshot);
  }

  async #renew(reading: Reading): Promise<void> {
    const { snapshot = '' } = reading;
    const renewed = await this.#calls.retry((kv, context) => kv.renewSnapshot(snapshot, context), { snapshot });
    reading.snapshot = renewed?.id ?? snapshot;
  }

  /** Some clients forget it. */
  async #release(snapshot: string | undefined): Promise<void> {
    if (snapshot === undefined || this.#options.random.chance(0.1)) return;
    await this.#calls.retry(async (kv, context) => kv.releaseSnapshot(snapshot, context) ?? { type: 'released' });
  }

  async #lookUp(reading: Reading): Promise<void> {
    const { random } = this.#options;
    const { snapshot = '' } = reading;
    const names = random.shuffle(keysOf(reading.prefix)).slice(0, random.whole(1, 8));
    const call = { snapshot, keys: names.map((name) => Buffer.from(name)) };
    const found = await this.#calls.retry((kv, context, memory) => kv.lookUp(call, context, memory), { snapshot });
    if (found === undefined) return;
    const read = names.filter((_, at) => !found.unread.includes(at));
    if (read.length === 0) throw new Violation('one instant', 'a lookup has read none of its keys');
    reading.sightings.push(lookUpSighting(read, found.items));
  }

  async #page(reading: Reading): Promise<void> {
    const { snapshot } = reading;
    const query = this.#drawQuery(reading);
    const request = { query, limit: this.#options.random.pick([2, 5, 100, 100]), snapshot };
    const send = this.#timed(reading, (kv, context, memory) => kv.scanPage(request, context, memory));
    const page = await this.#calls.retry(send, { snapshot });
    if (page === undefined) return;
    this.#responded(reading);
    reading.sightings.push(scanSighting('a page', { query, items: page.items, isComplete: !page.more }));
  }

  /** Each page returns the id with which to read the next. */
  async #pages(reading: Reading): Promise<void> {
    const whole = this.#drawQuery(reading);
    const options = { limit: this.#options.random.whole(1, 5), hold: 'always', mayBeEmpty: true } as const;
    const items: ScanItem[] = [];
    let { snapshot } = reading;
    let query: ScanQuery | undefined = whole;
    while (query !== undefined) {
      const request = { ...options, query, snapshot };
      const send = this.#timed(reading, (kv, context, memory) => kv.scanPage(request, context, memory));
      const page = await this.#calls.retry(send, { snapshot });
      if (page === undefined) break;
      this.#responded(reading);
      items.push(...page.items);
      query = restAfter(whole, formatPageCursor(whole, page));
      if (query !== undefined && page.snapshot === undefined)
        throw new Violation('one instant', 'a held page has no id for the next one');
      snapshot = page.snapshot ?? snapshot;
      await this.#think(reading);
    }
    if (reading.hasInstant)
      reading.sightings.push(scanSighting('the pages', { query: whole, items, isComplete: query === undefined }));
    if (reading.snapshot === undefined) await this.#release(snapshot);
  }

  /** A stream that fails with an id continues at another node. */
  async #stream(reading: Reading): Promise<void> {
    const whole = this.#drawQuery(reading);
    const items: ScanItem[] = [];
    let { snapshot } = reading;
    let isComplete = false;
    for (let attempt = 0; attempt < streamAttemptsMax && !isComplete && !this.#calls.isStopped; attempt += 1) {
      const last = items.at(-1);
      const query = last === undefined ? whole : startAfter(whole, Buffer.from(last.key));
      const end = await this.#streamOnce(reading, { query, snapshot }, items);
      isComplete = end?.type === 'end' && !end.more;
      if (end?.type === 'failed' && this.#calls.hasExpired(end.outcome, snapshot)) break;
      if (end?.type === 'failed') snapshot = end.snapshot ?? snapshot;
      if (reading.hasInstant && snapshot === undefined) break;
    }
    if (reading.hasInstant) reading.sightings.push(scanSighting('a stream', { query: whole, items, isComplete }));
    if (reading.snapshot === undefined) await this.#release(snapshot);
  }

  /** Adds to `items` until it resolves with the last event, or with undefined if that is lost. */
  async #streamOnce(
    reading: Reading,
    { query, snapshot }: { readonly query: ScanQuery; readonly snapshot: string | undefined },
    items: ScanItem[],
  ): Promise<ScanEvent | undefined> {
    let isListening = true;
    const consume: ReaderCall<ScanEvent> = async (kv, context, memory) => {
      const stream = kv.scanStream({ query, limit: undefined, snapshot }, context, memory);
      if (stream.type === 'refused') return { type: 'failed', outcome: stream };
      for await (const event of stream.events) {
        if (!isListening) return event;
        if (event.type !== 'failed' || event.snapshot !== undefined) this.#responded(reading);
        if (event.type !== 'items') return event;
        items.push(...event.items);
        await this.#think(reading);
      }
      throw new Violation('one instant', 'a stream has no last event');
    };
    const end = await this.#calls.once(this.#timed(reading, consume), { snapshot, extraMs: 20 * reading.thinkMs });
    isListening = false;
    return end;
  }

  async #count(reading: Reading): Promise<void> {
    const { from, to } = this.#drawQuery(reading);
    const isRushed = this.#options.random.chance(0.4);
    let cursor = isRushed ? '0' : undefined;
    let total = 0;
    do {
      const request = { range: { from, to }, cursor, snapshot: reading.snapshot, mayBeAbandoned: () => false };
      const snapshot = splitCountCursor(cursor).id ?? reading.snapshot;
      const send = this.#timed(reading, (kv, context) => kv.count(request, context));
      const counted = await this.#calls.retry(send, { snapshot, isRushed });
      if (counted === undefined) return;
      this.#responded(reading);
      total += counted.count;
      ({ cursor } = counted);
      if (cursor !== undefined) this.#calls.counts.countCursors += 1;
    } while (cursor !== undefined);
    reading.sightings.push(countSighting({ from, to }, total));
  }

  /** A call that finds an instant must find one after its own arrival, however long earlier attempts have taken. */
  #timed<Result>(reading: Reading, send: ReaderCall<Result>): ReaderCall<Result> {
    return (...call) => {
      if (!reading.hasInstant) reading.check = this.#checker.beginRead();
      return send(...call);
    };
  }

  #responded(reading: Reading): void {
    reading.hasInstant = true;
    reading.check.responded();
  }

  #think({ thinkMs }: Reading): Promise<void> {
    const { scheduler, random } = this.#options;
    return sleep(scheduler, random.exponential(thinkMs));
  }

  #drawQuery({ prefix }: Reading): ScanQuery {
    const { random } = this.#options;
    const keys = keysOf(prefix).map((key) => Buffer.from(key));
    const first = random.whole(0, keys.length - 1);
    const part = { from: keys[first] as Buffer, to: successor(random.pick(keys.slice(first))) };
    const folding = { delimiter: Buffer.from('/'), prefixBytes: prefix.length };
    return {
      ...prefixQuery(Buffer.from(prefix), random.chance(0.35)),
      ...(random.chance(0.25) ? part : random.chance(0.15) && { folding }),
      keysOnly: random.chance(0.15),
      metadata: random.chance(0.7),
    };
  }
}

function restAfter(whole: ScanQuery, cursor: string | undefined): ScanQuery | undefined {
  const rest = cursor === undefined ? undefined : resumeScan(whole, cursor);
  if (rest !== undefined && 'type' in rest) throw new Violation('scan', `a cursor was refused: ${rest.detail}`);
  return rest;
}
