/** Converts one key's operations to the numeric form of the search, and reports violations that need no search. */
import { assert } from '../../../src/base/assert.ts';
import { contradiction } from './contradictions.ts';
import { expiryTimes } from './expiry.ts';
import { Before, isRefused, Kind, type Completed, type Puts } from './completed.ts';
import type { Contradiction, DeleteOutput, GetOutput, Operation, PutOutput } from './types.ts';

/** No value, or no rank. */
export const none = -1;

/** Interchangeable writes of unknown outcome in call order, so an earlier one is always available first. */
export interface Pool {
  /** The value that they write, or `none`. */
  readonly value: number;
  readonly operations: Operation[];
}

/** These two pools always exist, and may be empty. One pool follows for each value that was read. */
export const deletesPool = 0;
export const unreadPutsPool = 1;

export interface Register {
  /** In call order. */
  readonly completed: readonly Completed[];
  readonly pools: readonly Pool[];
  readonly values: number;
  /** For each value, the earliest log time at which it may vanish. Infinity if it never expires. */
  readonly expiryByValue: Float64Array;
  /** For each rank, whether a completed put reported it. If not, it belongs to a put whose revision is unknown. */
  readonly rankIsOfPut: readonly boolean[];
}

export type Prepared =
  | { readonly type: 'ready'; readonly register: Register }
  | ({ readonly type: 'impossible' } & Contradiction);

/** `operations` must all have the same key, and may be in any order. */
export function prepare(operations: readonly Operation[]): Prepared {
  const byCall = operations.filter(mayTakeEffect).sort((one, other) => one.call - other.call);
  const puts = putsOf(byCall);
  const completed: Completed[] = [];
  for (const operation of byCall) if (operation.outcome === 'ok') completed.push(completedFrom(operation, puts));
  const found = contradiction(completed, puts);
  if (found !== undefined) return { type: 'impossible', ...found };
  nameSeenValues(completed);
  const rankIsOfPut = rankRevisions(completed);
  const expiryByValue = expiryTimes(byCall, puts);
  const pools = poolsOf(byCall, completed, puts);
  return { type: 'ready', register: { completed, pools, values: puts.size, rankIsOfPut, expiryByValue } };
}

function mayTakeEffect({ op, outcome }: Operation): boolean {
  return outcome === 'ok' || (outcome === 'unknown' && op !== 'get');
}

function putsOf(byCall: readonly Operation[]): Map<string, Puts> {
  const puts = new Map<string, Puts>();
  for (const operation of byCall) {
    if (operation.op !== 'put' || isRefused(operation.output)) continue;
    assert(operation.input !== null, 'a put has a value');
    let ofValue = puts.get(operation.input);
    if (ofValue === undefined) {
      ofValue = { value: puts.size, count: 0, first: operation, firstWithoutRevision: undefined, returned: -Infinity };
      puts.set(operation.input, ofValue);
    }
    ofValue.count += 1;
    const returned = operation.outcome === 'ok' ? operation.return : null;
    ofValue.returned = Math.max(ofValue.returned, returned ?? Infinity);
    if (revisionOf(operation) === undefined) ofValue.firstWithoutRevision ??= operation;
  }
  return puts;
}

function completedFrom(operation: Operation, puts: ReadonlyMap<string, Puts>): Completed {
  const { op, input, output } = operation;
  let kind: Kind;
  let before: Before = Before.any;
  let written: string | null = null;
  if (isRefused(output)) kind = output.refused === null ? Kind.seesAbsence : Kind.seesRevision;
  else if (op === 'put') {
    const { created } = putOutput(output);
    kind = Kind.writes;
    written = input;
    if (created !== undefined) before = created ? Before.absent : Before.present;
    else if (operation.condition !== undefined)
      before = operation.condition.revision === null ? Before.absent : Before.present;
  } else if (op === 'delete') kind = deleteOutput(output).deleted ? Kind.removes : Kind.seesAbsence;
  else if (output === null) kind = Kind.seesAbsence;
  else {
    kind = Kind.seesValue;
    written = getOutput(output).value;
  }
  const returned = operation.return;
  assert(returned !== null && returned >= operation.call, 'a completed operation returns after its call');
  const value = written === null ? none : (puts.get(written)?.value ?? none);
  const revision = revisionOf(operation);
  const at = operation.at ?? Number.MAX_VALUE;
  const unranked = { rank: none, requires: none };
  return { operation, call: operation.call, return: returned, kind, before, value, revision, at, ...unranked };
}

function putOutput(output: Operation['output']): PutOutput {
  assert(
    output !== null && !('value' in output || 'deleted' in output || 'refused' in output),
    'a completed put has the response of a put',
  );
  return output;
}

function getOutput(output: Operation['output']): GetOutput {
  assert(output !== null && 'value' in output, 'a completed get has the response of a get');
  return output;
}

function deleteOutput(output: Operation['output']): DeleteOutput {
  assert(output !== null && 'deleted' in output, 'a completed delete has the response of a delete');
  return output;
}

export function revisionOf({ output }: Pick<Operation, 'output'>): number | undefined {
  if (output === null || 'deleted' in output) return undefined;
  return 'refused' in output ? (output.refused ?? undefined) : output.revision;
}

/** A failed condition reports only a revision. It saw the value that other responses report with that revision. */
function nameSeenValues(completed: readonly Completed[]): void {
  const values = new Map<number, number>();
  for (const { kind, value, revision } of completed) {
    if (revision !== undefined && (kind === Kind.writes || kind === Kind.seesValue)) values.set(revision, value);
  }
  for (const one of completed) {
    if (one.kind === Kind.seesRevision && one.revision !== undefined) one.value = values.get(one.revision) ?? none;
  }
}

/** Sets `rank`. Every reported revision belongs to a write that took effect, and they did so in revision order. */
function rankRevisions(completed: readonly Completed[]): boolean[] {
  const ofPut = new Map<number, boolean>();
  for (const { kind, revision } of completed) {
    if (revision !== undefined) ofPut.set(revision, kind === Kind.writes || ofPut.get(revision) === true);
  }
  const revisions = [...ofPut.keys()].sort((one, other) => one - other);
  const ranks = new Map<number, number>();
  for (const [rank, revision] of revisions.entries()) ranks.set(revision, rank);
  const reportedAt = new Map<number, number>();
  for (const { revision, return: returned } of completed) {
    if (revision !== undefined) reportedAt.set(revision, Math.min(returned, reportedAt.get(revision) ?? Infinity));
  }
  for (const one of completed) {
    if (one.revision !== undefined) one.rank = ranks.get(one.revision) ?? none;
    // Only if the revision was reported before this call, so that the search knows its rank whenever it is current.
    const wanted =
      one.kind === Kind.writes || one.kind === Kind.removes ? one.operation.condition?.revision : undefined;
    if (typeof wanted === 'number' && (reportedAt.get(wanted) ?? Infinity) < one.call)
      one.requires = ranks.get(wanted) ?? none;
  }
  return revisions.map((revision) => ofPut.get(revision) === true);
}

function poolsOf(
  byCall: readonly Operation[],
  completed: readonly Completed[],
  puts: ReadonlyMap<string, Puts>,
): Pool[] {
  const read = new Set<number>();
  for (const { kind, value } of completed) {
    if (kind === Kind.seesValue || (kind === Kind.seesRevision && value !== none)) read.add(value);
  }
  const deletes: Pool = { value: none, operations: [] };
  const unreadPuts: Pool = { value: none, operations: [] };
  const ofValue = new Map<number, Pool>();
  for (const operation of byCall) {
    if (operation.outcome !== 'unknown') continue;
    // Its value may expire before any read, in which case it has the effect of a delete.
    if (operation.op === 'put' && operation.ttl !== undefined) deletes.operations.push(operation);
    const value = operation.op === 'delete' ? none : (puts.get(operation.input ?? '')?.value ?? none);
    let pool = operation.op === 'delete' ? deletes : read.has(value) ? ofValue.get(value) : unreadPuts;
    if (pool === undefined) {
      pool = { value, operations: [] };
      ofValue.set(value, pool);
    }
    pool.operations.push(operation);
  }
  return [deletes, unreadPuts, ...ofValue.values()];
}
