/**
 * Reads of many keys that show one instant. `docs/internals/snapshots.md` explains how, and this comment maps the code.
 *
 * On the node that serves the request:
 *
 * - `Snapshots` runs a read at a new instant or at that of an id, and opens, renews and releases snapshots.
 * - `instant-finder.ts` finds an instant, and `instant.ts` writes it as an id.
 * - An `InstantReader` gives scans and counts their chunks as of an instant. `../scan/at-instant.ts` has those reads.
 *
 * On the leaders, reached through `view-calls.ts`:
 *
 * - `ViewServer` opens views (`cluster/replica/read/view-opener.ts`) and reads them (`storage/state/range-views.ts`).
 * - `ViewRegistry` holds them and limits them.
 * - `SharedCuts` takes a backup's cut for the readers whose ranges keep changing.
 *
 * Invariants:
 *
 * - A result is delivered only if each of its chunks came from a view of its instant, or with the proof of no change.
 * - Views are a cache of the past. Losing one can fail a read, but never changes its result.
 * - Nothing is written to a log, except for a checkpoint of the clock, and nothing survives a restart.
 */
import { snapshotLimits } from '../../../api/limits.ts';
import { isMoved, type KvOutcome } from '../../../cluster/routing/requests.ts';
import { isEmptyRange } from '../../../core/kv/folders.ts';
import { isWithin, type KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, until, type RequestContext } from '../context.ts';
import { hasSplitSince } from '../layout.ts';
import { isRefusal, refusal, type Refusal } from '../refusal.ts';
import { formatInstant, layoutAt, parseInstant, type Instant, type InstantPart } from './instant.ts';
import { InstantFinder, noInstant } from './instant-finder.ts';
import { InstantReader } from './instant-reader.ts';
import type { InstantPorts } from './open-views.ts';

export interface Failed {
  readonly type: 'failed';
  readonly outcome: KvOutcome;
}

/** A read that can be repeated. */
export interface InstantRead<Result> {
  readonly bounds: KeyBounds;
  readonly run: (ports: ServicePorts, context: RequestContext) => Promise<Result | Failed | Refusal>;
  /** Whether the caller will read more at the same instant. */
  readonly continues: (result: Result) => boolean;
}

/** `reader` is set if the read continues. The caller must then release its instant, or hand out its id. */
export type InstantResult<Result> =
  | { readonly type: 'read'; readonly result: Result; readonly reader: InstantReader | undefined }
  | Failed
  | Refusal;

export type SnapshotIdOutcome = { readonly type: 'snapshot'; readonly id: string } | Failed | Refusal;

const trialsMax = 3;

const snapshotExpired = refusal(
  'snapshot_expired',
  'The snapshot is gone, and its keys have changed since. It was released, went unused for a minute, reached a limit, ' +
    'or was held by a node that is down. Start again, or continue after the last key at another moment.',
);
const foundOutdated = refusal('no_leader', 'This node has just found a member that runs 0.9. Retry the request.');
const invalidId = refusal('invalid_request', 'Invalid snapshot. Pass the id of a snapshot of this cluster unchanged.');
const noCluster = refusal('no_leader', 'This node has not joined its cluster yet. Read the snapshot at another node.');
const outsideSnapshot = refusal(
  'invalid_request',
  'The snapshot does not cover these keys. Read within its range, or take a snapshot of a shorter prefix.',
);

export class Snapshots {
  /** The reads that have failed with `snapshot_expired`. */
  expiredReads = 0;
  readonly counts: InstantFinder['counts'];
  readonly #ports: InstantPorts;
  readonly #finder: InstantFinder;
  /** The names of the instants that this node has opened or renewed since `#renewedSince`, in monotonic ms. */
  readonly #renewed = new Set<string>();
  #renewedSince = -Infinity;

  constructor(ports: InstantPorts) {
    this.#ports = ports;
    this.#finder = new InstantFinder(ports);
    this.counts = this.#finder.counts;
  }

  /** While there is one, no new instant can be found. */
  outdatedMember(): NodeId | undefined {
    return this.#ports.views.outdatedMember();
  }

  /** Runs a read at an instant between this call and its result. */
  async read<Result extends object>(
    read: InstantRead<Result>,
    context: RequestContext,
  ): Promise<InstantResult<Result>> {
    const { clock } = this.#ports;
    const rest = this.#restOf(context);
    const tried = await this.#tryWithoutViews(read, rest);
    if (tried !== undefined) return tried;
    const deadlineAt = deadlineOf(this.#ports, rest());
    for (;;) {
      // A node that has just started learns the versions of its peers only as it connects to them.
      if (this.outdatedMember() !== undefined) return foundOutdated;
      const instant = await this.#finder.hold(read.bounds, { owner: context.principal.id, deadlineAt });
      if ('type' in instant) return { type: 'failed', outcome: instant };
      const reader = await this.#readerOf(instant, rest());
      const outcome = reader instanceof InstantReader ? await this.#run(read, reader, rest()) : reader;
      if (outcome.type === 'read' && outcome.reader !== undefined) return outcome;
      this.release(reader instanceof InstantReader ? reader.instant : instant);
      // Nothing has been delivered yet, so a lost view is no reason to fail.
      if (outcome !== snapshotExpired) return outcome;
      const { partition } = instant.parts[0] as InstantPart;
      if (clock.monotonicMs() >= deadlineAt) return { type: 'failed', outcome: noInstant(partition) };
    }
  }

  /** Runs a read at the instant of an id. With `isSequential`, the caller will never read outside `read.bounds` again. */
  async readAt<Result extends object>(
    { id, isSequential = false }: { readonly id: string; readonly isSequential?: boolean },
    read: InstantRead<Result>,
    context: RequestContext,
  ): Promise<InstantResult<Result>> {
    const reader = await this.readerAt({ id, isSequential, bounds: read.bounds }, context);
    if (!(reader instanceof InstantReader)) return reader;
    const outcome = await this.#run(read, reader, context);
    return outcome === snapshotExpired ? this.expire() : outcome;
  }

  async readerAt(
    { id, bounds, isSequential }: { readonly id: string; readonly bounds: KeyBounds; readonly isSequential: boolean },
    context: RequestContext,
  ): Promise<InstantReader | Failed | Refusal> {
    const instant = this.parse(id);
    if (isRefusal(instant)) return instant;
    if (!isEmptyRange(bounds) && !isWithin(bounds, instant.bounds)) return outsideSnapshot;
    const reader = await this.#readerOf(instant, context);
    if (!(reader instanceof InstantReader)) return reader;
    if (isSequential) reader.narrowTo(bounds);
    else if (this.#noteRenewal(instant)) this.#renewInBackground(reader);
    return reader;
  }

  /** The outcome of a read that has found its reader's `hasChanged` set. */
  expire(): Refusal {
    this.expiredReads += 1;
    return snapshotExpired;
  }

  async open(bounds: KeyBounds, context: RequestContext): Promise<SnapshotIdOutcome> {
    const outdated = this.outdatedMember();
    if (outdated !== undefined) {
      return refusal('feature_not_enabled', `Snapshots need all members to run 0.10 or later. Upgrade ${outdated}.`);
    }
    const request = { owner: context.principal.id, deadlineAt: deadlineOf(this.#ports, context) };
    const instant = await this.#finder.hold(bounds, request);
    if ('type' in instant) return { type: 'failed', outcome: instant };
    this.#noteRenewal(instant);
    return { type: 'snapshot', id: this.format(instant) };
  }

  /** The new id is equivalent, but outlives the loss of a node for longer. */
  async renew(instant: Instant, context: RequestContext): Promise<SnapshotIdOutcome> {
    const reader = await this.#readerOf(instant, context);
    if (!(reader instanceof InstantReader)) return reader;
    this.#noteRenewal(instant);
    const failure = await reader.renew(deadlineOf(this.#ports, context));
    return failure ? { type: 'failed', outcome: failure } : { type: 'snapshot', id: this.format(reader.instant) };
  }

  /** Renews the views in the background, until the result is disposed of. One read may outlast their idle time. */
  keepAlive(reader: InstantReader): Disposable {
    const { clock } = this.#ports;
    const renew = (): void => {
      cancel = clock.after(snapshotLimits.renewEveryMs, renew);
      this.#renewInBackground(reader);
    };
    let cancel = clock.after(snapshotLimits.renewEveryMs, renew);
    return { [Symbol.dispose]: () => cancel() };
  }

  release({ name, parts }: Instant): void {
    this.#ports.views.release([name], new Set(parts.flatMap(({ holder }) => holder ?? [])));
  }

  format(instant: Instant): string {
    return formatInstant(instant, this.#ports.clusterId() ?? '');
  }

  parse(id: string): Instant | Refusal {
    const clusterId = this.#ports.clusterId();
    return clusterId === undefined ? noCluster : (parseInstant(id, clusterId) ?? invalidId);
  }

  /**
   * A read renews only the views that it uses, which for a get is one. So this node renews the others now and then.
   * Returns false if it has done so recently.
   */
  #noteRenewal({ name }: Instant): boolean {
    const now = this.#ports.clock.monotonicMs();
    if (now - this.#renewedSince >= snapshotLimits.renewEveryMs) {
      this.#renewed.clear();
      this.#renewedSince = now;
    }
    if (this.#renewed.has(name)) return false;
    this.#renewed.add(name);
    return true;
  }

  /** A view that this cannot renew is dealt with by the read that needs it. */
  #renewInBackground(reader: InstantReader): void {
    const { clock, limits } = this.#ports;
    void reader.renew(clock.monotonicMs() + limits.requestTimeoutMsDefault);
  }

  /** Undefined if the read needs views first. */
  async #tryWithoutViews<Result extends object>(
    read: InstantRead<Result>,
    rest: () => RequestContext,
  ): Promise<InstantResult<Result> | undefined> {
    for (let trials = 0; trials < trialsMax; trials += 1) {
      const trial = this.#finder.trial(read.bounds);
      const result = await read.run(trial.ports, rest());
      if (isFailure(result)) {
        if (trial.hasChanged || this.#isOvertaken(result, trial)) continue;
        return result;
      }
      const continues = read.continues(result);
      if (trial.hasChanged) {
        if (continues || trial.instant.parts.length === 1) return undefined;
        continue;
      }
      if (continues) return this.#keep(result, trial, rest());
      this.counts.unchanged += 1;
      return { type: 'read', result, reader: undefined };
    }
    return undefined;
  }

  async #keep<Result>(
    result: Result,
    trial: InstantReader,
    context: RequestContext,
  ): Promise<InstantResult<Result> | undefined> {
    const request = { owner: context.principal.id, deadlineAt: deadlineOf(this.#ports, context) };
    const instant = await this.#finder.keep(trial.instant, request);
    if (instant === undefined) return undefined;
    if ('type' in instant) return { type: 'failed', outcome: instant };
    const reader = await this.#readerOf(instant, context);
    return reader instanceof InstantReader ? { type: 'read', result, reader } : reader;
  }

  async #run<Result extends object>(
    read: InstantRead<Result>,
    reader: InstantReader,
    context: RequestContext,
  ): Promise<InstantResult<Result>> {
    using _ = this.keepAlive(reader);
    const result = await read.run(reader.ports, context);
    if (reader.hasChanged) return snapshotExpired;
    return isFailure(result) ? result : { type: 'read', result, reader: read.continues(result) ? reader : undefined };
  }

  async #readerOf(instant: Instant, context: RequestContext): Promise<InstantReader | Failed | Refusal> {
    const { backend } = this.#ports;
    let layout = layoutAt(instant.parts, backend.layout());
    // Another node has learnt of a split first. Each parent names its children, which the router adds to the map.
    while (layout === undefined) {
      const before = backend.layout();
      const options = { route: 'forward', hops: 0, deadlineAt: deadlineOf(this.#ports, context) } as const;
      const outcomes = await Promise.all(
        before.partitions.map(({ id }) =>
          backend.execute({ type: 'point', partition: id, ignoresIntents: true }, options),
        ),
      );
      const failure = outcomes.find(({ type }) => type !== 'point');
      if (!hasSplitSince(before, backend.layout())) return failure ? { type: 'failed', outcome: failure } : invalidId;
      layout = layoutAt(instant.parts, backend.layout());
    }
    const options = { instant, layout, owner: context.principal.id, onPosition: this.#finder.notePosition };
    return new InstantReader(this.#ports, options);
  }

  #isOvertaken(failure: Failed | Refusal, trial: InstantReader): boolean {
    const hasSplit = hasSplitSince(trial.ports.backend.layout(), this.#ports.backend.layout());
    return hasSplit && failure.type === 'failed' && isMoved(failure.outcome);
  }

  /** A timeout that the client has set covers all attempts. The default one applies to each step. */
  #restOf(context: RequestContext): () => RequestContext {
    const deadlineAt = deadlineOf(this.#ports, context);
    let isFirst = true;
    return () => {
      const isWhole = isFirst || context.timeoutMs === undefined;
      isFirst = false;
      return isWhole ? context : until(this.#ports, context, deadlineAt);
    };
  }
}

function isFailure(result: object): result is Failed | Refusal {
  return 'type' in result && (result.type === 'failed' || result.type === 'refused');
}
