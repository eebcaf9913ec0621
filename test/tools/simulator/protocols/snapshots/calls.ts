/** Sends the calls of the readers to changing nodes, and counts the ways in which the nodes serve them. */
import type { LimitsConfig } from '../../../../../src/config/config.ts';
import type { RequestContext } from '../../../../../src/server/service/context.ts';
import type { KvService } from '../../../../../src/server/service/kv-service.ts';
import type { RequestMemory } from '../../../../../src/server/service/memory-budget.ts';
import { parseInstant, type Instant } from '../../../../../src/server/service/snapshots/instant.ts';
import type { ViewCalls } from '../../../../../src/server/service/snapshots/view-calls.ts';
import { Violation } from '../../violation.ts';
import { call, pickReady, sleep } from '../../workload/client.ts';
import { clientContext } from '../../workload/context.ts';
import { delayOfOne } from '../../workload/ranges.ts';
import type { TransactionWorkloadOptions } from '../../workload/transactions.ts';
import type { QuietChecker } from './quiet-checker.ts';

export type ReaderCall<Result> = (kv: KvService, context: RequestContext, memory: RequestMemory) => Promise<Result>;

export interface ReaderCallOptions {
  /** The id of the instant that the call reads, if it has one yet. */
  readonly snapshot?: string | undefined;
  /** The call may take this long besides its timeouts. */
  readonly extraMs?: number;
  /** The steps are small and slow, and the timeout is short, so that a count stops early. */
  readonly isRushed?: boolean;
}

/** A response, or an event of a stream. */
interface ReaderOutcome {
  readonly type: string;
  readonly code?: string;
  readonly detail?: string;
}

const attemptsMax = 4;
const retryPauseMs = 300;
const delayedShare = 0.1;
/** Before this share of the calls with an id, a holder closes its views, as it would at a limit. */
const closingShare = 0.12;

export class ReaderCalls {
  readonly counts = {
    unchangedInstants: 0,
    viewInstants: 0,
    cutInstants: 0,
    reopenedViews: 0,
    viewlessReads: 0,
    expiredSnapshots: 0,
    countCursors: 0,
  };
  isStopped = false;
  readonly #options: TransactionWorkloadOptions;
  readonly #quiet: QuietChecker;
  #clusterId = '';

  constructor(options: TransactionWorkloadOptions, quiet: QuietChecker) {
    this.#options = options;
    this.#quiet = quiet;
  }

  /** Repeats a call at other nodes until it succeeds. Undefined if it never does, or if its snapshot has expired. */
  async retry<Result extends ReaderOutcome>(
    send: ReaderCall<Result>,
    options: ReaderCallOptions = {},
  ): Promise<Exclude<Result, { type: 'failed' | 'refused' }> | undefined> {
    const { scheduler, random } = this.#options;
    for (let attempt = 0; attempt < attemptsMax && !this.isStopped; attempt += 1) {
      const outcome = await this.once(send, options);
      if (outcome !== undefined && this.hasExpired(outcome, options.snapshot)) return undefined;
      const hasFailed = outcome === undefined || outcome.type === 'failed' || outcome.type === 'refused';
      if (!hasFailed) return outcome as Exclude<Result, { type: 'failed' | 'refused' }>;
      await sleep(scheduler, random.exponential(retryPauseMs));
    }
    return undefined;
  }

  /** Undefined without a response. */
  async once<Result extends ReaderOutcome>(
    send: ReaderCall<Result>,
    { snapshot, extraMs = 0, isRushed = false }: ReaderCallOptions = {},
  ): Promise<Result | undefined> {
    const { random, nodes, trace, timeoutMs } = this.#options;
    if (snapshot !== undefined && random.chance(closingShare)) this.#closeViews(snapshot);
    const node = pickReady(random, nodes);
    const { intercept, delayMs } = isRushed
      ? delayOfAll(timeoutMs / 16)
      : delayOfOne(random, random.chance(delayedShare) ? ['range'] : []);
    let isViewless = false;
    const outcome = await call(this.#options, {
      node,
      limits: { ...this.#drawLimits(), ...(isRushed && { scanPieceKeysMax: 1, scanPiecesAtOnce: 1 }) },
      waitMs: 3 * timeoutMs + extraMs,
      ...(delayMs && { delayMs }),
      intercept: (request) => {
        isViewless ||= snapshot !== undefined && request.type === 'range';
        return intercept?.(request);
      },
      views: (views) => (snapshot === undefined ? views : this.#countingOpenings(views)),
      run: async (kv, memory) => {
        this.#clusterId = node.servicePorts()?.clusterId() ?? this.#clusterId;
        const result = await send(kv, clientContext(isRushed ? Math.round(timeoutMs / 2) : timeoutMs), memory);
        const { unchanged = 0, views = 0, cut = 0 } = kv.snapshots?.counts ?? {};
        this.counts.unchangedInstants += unchanged;
        this.counts.viewInstants += views;
        this.counts.cutInstants += cut;
        if (isViewless && result.type !== 'failed' && result.type !== 'refused') this.counts.viewlessReads += 1;
        return result;
      },
    });
    trace.text(`snapshot reader ${outcome?.type}`);
    trace.note(() => {
      const parts = snapshot === undefined ? 'a new instant' : JSON.stringify(this.#parse(snapshot).parts);
      return `snapshot reader at ${node.nodeId} of ${parts}: ${outcome?.type} ${outcome?.code ?? ''}`;
    });
    return outcome;
  }

  /** `snapshot` is the id that was sent. Throws a Violation for a refusal that a correct call must not get. */
  hasExpired({ type, code, detail }: ReaderOutcome, snapshot: string | undefined): boolean {
    if (type !== 'refused' || code === 'overloaded' || code === 'no_leader') return false;
    if (code !== 'snapshot_expired') throw new Violation('one instant', `a read was refused with ${code}: ${detail}`);
    if (snapshot !== undefined) this.#quiet.expired(this.#parse(snapshot));
    this.counts.expiredSnapshots += 1;
    return true;
  }

  #closeViews(snapshot: string): void {
    const { random, nodes } = this.#options;
    const { name, parts } = this.#parse(snapshot);
    const { holder } = random.pick(parts);
    const node = nodes.find(({ nodeId }) => nodeId === holder);
    node?.run(() => node.servicePorts()?.views?.release([name], [node.nodeId]));
  }

  #countingOpenings(views: ViewCalls): ViewCalls {
    const open: ViewCalls['open'] = async (...request) => {
      const results = await views.open(...request);
      this.counts.reopenedViews += results?.filter((result) => result?.type === 'opened').length ?? 0;
      return results;
    };
    return new Proxy(views, {
      get: (target, method: keyof ViewCalls) => (method === 'open' ? open : target[method].bind(target)),
    });
  }

  /** Often so small that a partition is read several times, and that a stream does not end with its first page. */
  #drawLimits(): Partial<LimitsConfig> {
    const { random } = this.#options;
    return {
      ...(random.chance(0.6) && { scanPieceKeysMax: random.whole(1, 3) }),
      ...(random.chance(0.5) && { scanPageBytesMax: random.whole(1, 60) }),
      ...(random.chance(0.2) && { scanPiecesAtOnce: 1 }),
    };
  }

  #parse(snapshot: string): Instant {
    const instant = parseInstant(snapshot, this.#clusterId);
    if (instant === undefined) throw new Violation('one instant', `a node returned the invalid id ${snapshot}`);
    return instant;
  }
}

/** A replaced read is sent by itself, and only then can it be held back. */
function delayOfAll(delayMs: number): ReturnType<typeof delayOfOne> {
  return {
    intercept: (request) => ({ ...request }),
    delayMs: ({ type }) => (type === 'range' ? delayMs : 0),
  };
}
