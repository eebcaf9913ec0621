/**
 * Reads of keys whose metadata keeps changing. Transactions rename, touch, attach and detach a few keys, while TTLs and
 * leases end. Pages, snapshots, validated marks, atomic reads and counts race with them, and a `MomentChecker` compares
 * every field that they return. One range lies in a single partition, and the other spans all.
 */
import { defaults } from '../../../../src/config/config.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import type { LeaseId } from '../../../../src/core/kv/leases.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import { splitCountCursor } from '../../../../src/server/service/scan/at-instant.ts';
import { formatPageCursor, resumeScan } from '../../../../src/server/service/scan/cursor.ts';
import { formatMark } from '../../../../src/server/service/scan/mark.ts';
import type { ScanItem, ScanQuery } from '../../../../src/server/service/scan/merge.ts';
import { InstantChecker } from '../checkers/instant-checker.ts';
import { MomentChecker, ttlHoursOf, type SeenKey } from '../checkers/moment-checker.ts';
import { countSighting, scanSighting } from '../checkers/sightings.ts';
import { textOf } from '../checkers/watch-checker.ts';
import { Violation } from '../violation.ts';
import { call, pickReady, prefixQuery, sleep } from './client.ts';
import { clientContext } from './context.ts';
import { checkLease, drawWrites, keysOf, writeKinds, type WriteKind } from './metadata-writes.ts';
import { commitOutcomeOf, delayOfOne } from './ranges.ts';
import type { ServiceCall } from './service-call.ts';
import { sendOnce, type TransactionWorkloadOptions } from './transactions.ts';

export interface MetadataRanges {
  readonly tagged: MomentChecker;
  readonly spread: MomentChecker;
  /** For the reads of both that may join a cut, which shows a transaction before all its partitions have finished it. */
  readonly instants: InstantChecker;
}

interface Round {
  readonly range: MomentChecker;
  readonly isTagged: boolean;
  readonly lease: LeaseId | undefined;
}

const pauseMs = 2000;
const timeoutMs = 4000;
const writesPerRoundMax = 5;
const readers = 2;
const readsPerRoundMax = 3;
const disturbedShare = 0.08;
/** More than a range has. */
const wholeLimit = 100;
/** A partition's share of a range is then one read, also in a seed that has lowered this limit. */
const inOneRead = { scanPieceKeysMax: defaults.limits.scanPieceKeysMax };

export function metadataRanges(): MetadataRanges {
  const tagged = new MomentChecker('{meta}/', checkLease);
  const spread = new MomentChecker('meta/', checkLease);
  const instants = new InstantChecker((key) => key.startsWith(tagged.prefix) || key.startsWith(spread.prefix));
  return { tagged, spread, instants };
}

export class MetadataClients {
  /** The reads that were checked. */
  reads = 0;
  readonly #options: TransactionWorkloadOptions;
  readonly #ranges: MetadataRanges;
  #isWriting = false;
  #stopped = false;

  constructor(options: TransactionWorkloadOptions, ranges: MetadataRanges) {
    this.#options = options;
    this.#ranges = ranges;
  }

  /** Resolves after `stop`. Rejects with a Violation. */
  async run(): Promise<void> {
    const { scheduler, random } = this.#options;
    while (!this.#stopped) {
      const isTagged = random.chance(0.6);
      const range = isTagged ? this.#ranges.tagged : this.#ranges.spread;
      const round = { range, isTagged, lease: await this.#grant(range) };
      this.#isWriting = true;
      await Promise.all([this.#keepWriting(round), ...Array.from({ length: readers }, () => this.#keepReading(round))]);
      await this.#validateMarks(round);
      await sleep(scheduler, random.between(0, 2 * pauseMs));
    }
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Names a key that still has a lease. Otherwise deletes the keys, whose TTLs would keep partitions from idling. */
  async leftover(): Promise<string | undefined> {
    const keys = [...this.#ranges.tagged.current, ...this.#ranges.spread.current];
    const leased = keys.find(([, { isLeased }]) => isLeased);
    if (leased !== undefined) return `${leased[0]} outlives its lease ${leased[1].lease}`;
    const deletes = keys.map(
      ([key]) => ({ type: 'delete', key: Buffer.from(key), conditions: unconditional }) as const,
    );
    if (deletes.length > 0) await this.#call({ run: (kv, memory) => kv.batch(deletes, context(), memory) });
    return undefined;
  }

  /** The lease is never renewed. Where it is not at home, it needs a stub. */
  async #grant({ prefix }: MomentChecker): Promise<LeaseId | undefined> {
    const { random } = this.#options;
    const request = { ttlMs: random.whole(1000, 4000), near: Buffer.from(random.chance(0.5) ? prefix : random.hex(4)) };
    const lease = await this.#call({ run: (kv) => kv.leases.grant(request, context()) });
    return lease?.type === 'lease' ? lease.id : undefined;
  }

  /** Mostly writes of one kind, so that no other change makes a validation fail. */
  async #keepWriting(round: Round): Promise<void> {
    const { random } = this.#options;
    const usual = random.pick(writeKinds);
    for (let left = random.whole(2, writesPerRoundMax); left > 0 && !this.#stopped; left -= 1) {
      await this.#write(round, random.chance(0.8) ? usual : random.pick(writeKinds));
    }
    if (random.chance(0.25)) await this.#revoke(round);
    this.#isWriting = false;
  }

  async #write({ range, lease }: Round, kind: WriteKind): Promise<void> {
    const { random, trace } = this.#options;
    const transaction = transactionOf(drawWrites(random, range, kind, lease));
    const disturbs = random.chance(disturbedShare);
    const { type } = await sendOnce(this.#options, transaction, { disturbs, idempotencyKey: undefined });
    trace.text(`metadata ${type}`);
    trace.note(() => `metadata client's ${kind} in ${range.prefix}: ${type}`);
  }

  async #revoke({ lease }: Round): Promise<void> {
    if (lease !== undefined) await this.#call({ run: (kv) => kv.leases.revoke(lease, context()) });
  }

  async #keepReading(round: Round): Promise<void> {
    for (let left = readsPerRoundMax; left > 0; left -= 1) {
      if (!this.#isWriting) return;
      const drawn = this.#options.random.next();
      if (drawn < 0.2) await this.#count(round);
      else if (drawn < (round.isTagged ? 0.3 : 0.7)) await this.#readAtomically(round);
      else await this.#readPage(round);
    }
  }

  /** One read of one partition shows one moment, even if it is not a snapshot page. */
  async #readPage({ range, isTagged }: Round): Promise<void> {
    const { random } = this.#options;
    const snapshot = !isTagged || random.chance(0.25);
    const consistency = snapshot ? 'snapshot' : 'latest';
    const query = this.#drawQuery(range);
    const checks = range.beginRead();
    const instant = this.#ranges.instants.beginRead();
    const page = await this.#call({
      limits: snapshot && random.chance(0.5) ? { scanPieceKeysMax: 2 } : inOneRead,
      ...delayOfOne(random, snapshot ? ['range'] : []),
      run: (kv, memory) => kv.scanPage({ query, limit: wholeLimit, consistency }, context(), memory),
    });
    if (page?.type !== 'page' || page.more) return;
    if (snapshot) instant.ended([scanSighting('a snapshot page', { query, items: page.items, isComplete: true })]);
    else checks.oneMoment('a page of one partition', seenIn(page.items, query));
    this.reads += 1;
  }

  /** Expiry times come in the log time of one partition, so those of a spread range are compared only roughly. */
  async #readAtomically({ range, isTagged }: Round): Promise<void> {
    const keys = keysOf(range);
    const checks = range.beginRead();
    const outcome = await this.#call({
      ...delayOfOne(this.#options.random, isTagged ? [] : ['collect']),
      run: (kv) => kv.transaction(transactionOf(keys.map(getOf)), context()),
    });
    if (outcome?.type !== 'done' || outcome.result.type !== 'transaction') return;
    const found = new Map<string, SeenKey>();
    for (const [at, result] of outcome.result.results.entries()) {
      if (result.type !== 'value') continue;
      const { value, revision, expiresAt } = result.record;
      const expiry = isTagged ? { expiresAt } : { ttlHours: ttlHoursOf(expiresAt, outcome.logTime) };
      found.set(keys[at] as string, { value: textOf(value), revision, ...expiry });
    }
    checks.oneMoment('an atomic read', found);
    this.reads += 1;
  }

  /** With a cursor, a step that is held back makes the request stop early. */
  async #count({ range, isTagged }: Round): Promise<void> {
    const { random } = this.#options;
    const isOneStep = isTagged && random.chance(0.5);
    const bounds = prefixQuery(Buffer.from(range.prefix));
    const consistency = random.chance(0.5) ? 'latest' : undefined;
    const checks = range.beginRead();
    const instant = this.#ranges.instants.beginRead();
    let [count, cursor] = [0, random.chance(0.5) ? '0' : undefined];
    do {
      const request = { range: bounds, cursor, consistency, mayBeAbandoned: () => false } as const;
      const outcome = await this.#call({
        limits: isOneStep ? inOneRead : { scanPieceKeysMax: random.whole(1, 2) },
        ...delayOfOne(random, cursor === undefined ? [] : ['range']),
        run: (kv) => kv.count(request, clientContext(request.cursor === undefined ? timeoutMs : timeoutMs / 4)),
      });
      // The views of a count can be lost with their node, and a wiped node cannot read the id in a cursor yet.
      const mayBeRefused = (code: string): boolean =>
        splitCountCursor(cursor).id !== undefined && ['snapshot_expired', 'no_leader'].includes(code);
      if (outcome?.type === 'refused' && !mayBeRefused(outcome.code))
        throw new Violation('scan', `a count was refused: ${outcome.detail}`);
      if (outcome?.type !== 'counted') return;
      instant.responded();
      count += outcome.count;
      ({ cursor } = outcome);
    } while (cursor !== undefined);
    if (consistency === 'latest') checks.count(count, isOneStep ? 'one' : 'several');
    else instant.ended([countSighting(bounds, count)]);
    this.reads += 1;
  }

  /** Scans with marks, often changes one thing, and commits. If the marks hold, the pages must still be true. */
  async #validateMarks(round: Round): Promise<void> {
    const { scheduler, random, trace } = this.#options;
    const { range, lease } = round;
    const scanned = await this.#scanWithMarks(range);
    if (scanned === undefined || this.#stopped) return;
    const change = random.pick(['touch', 'touch', 'put', 'revoke', 'wait', 'none'] as const);
    if (change === 'touch' || change === 'put') await this.#write(round, change);
    else if (change === 'revoke') await this.#revoke(round);
    else if (change === 'wait') await sleep(scheduler, random.magnitude(10, 2000));
    const then = random.pick([[], keysOf(range).slice(0, 2).map(getOf), drawWrites(random, range, 'touch', lease)]);
    const checks = range.beginRead();
    const response = await this.#call({
      ...delayOfOne(random, ['prepare', 'unchanged']),
      run: (kv) => kv.transaction(transactionOf(then), context(), scanned.marks),
    });
    const outcome = commitOutcomeOf(response);
    trace.text(`metadata ${outcome}`);
    if (outcome !== 'committed') return;
    checks.oneMoment('a scan whose marks held', scanned.found);
    this.reads += 1;
  }

  async #scanWithMarks(range: MomentChecker): Promise<{ found: Map<string, SeenKey>; marks: string[] } | undefined> {
    const whole = this.#drawQuery(range);
    const limit = this.#options.random.pick([2, wholeLimit, wholeLimit]);
    const [items, marks]: [ScanItem[], string[]] = [[], []];
    for (let cursor: string | undefined; marks.length === 0 || cursor !== undefined;) {
      const query = cursor === undefined ? whole : resumeScan(whole, cursor);
      if ('type' in query) throw new Violation('scan', `a cursor of ${range.prefix} was refused: ${query.detail}`);
      const page = await this.#call({
        run: (kv, memory) => kv.scanPage({ query, limit, marked: true }, context(), memory),
      });
      if (page?.type !== 'page' || page.mark === undefined) return undefined;
      items.push(...page.items);
      marks.push(formatMark(page.mark));
      cursor = formatPageCursor(whole, page);
    }
    return { found: seenIn(items, whole), marks };
  }

  #drawQuery({ prefix }: MomentChecker): ScanQuery {
    const { random } = this.#options;
    const query = prefixQuery(Buffer.from(prefix), random.chance(0.3));
    return { ...query, keysOnly: random.chance(0.2), metadata: random.chance(0.8) };
  }

  #call<Result>(request: Omit<ServiceCall<Result>, 'node' | 'waitMs'>): Promise<Result | undefined> {
    const { random, nodes } = this.#options;
    return call(this.#options, { node: pickReady(random, nodes), waitMs: 2 * timeoutMs, ...request });
  }
}

function seenIn(items: readonly ScanItem[], { keysOnly, metadata }: ScanQuery): Map<string, SeenKey> {
  return new Map(
    items.map(({ key, record: { value, revision, expiresAt }, leased }) => [
      textOf(key),
      {
        ...(!keysOnly && { value: textOf(value) }),
        revision,
        expiresAt,
        ...(metadata === true && { isLeased: leased === true }),
      },
    ]),
  );
}

function transactionOf(then: readonly Operation[]): TransactionCommand {
  return { type: 'transaction', compare: [], then, otherwise: [] };
}

function getOf(key: string): Operation {
  return { type: 'get', key: Buffer.from(key) };
}

function context(): ReturnType<typeof clientContext> {
  return clientContext(timeoutMs);
}
