/** The calls with which a parent's leader fills and opens its child. The child's leader serves them. */
import { fieldsOf, isCount, type Fields } from '../../base/shapes.ts';
import { encodeCommand } from '../../core/kv/command.ts';
import type { SplitStep } from '../../core/kv/commands/split.ts';
import type { SplitRow } from '../../core/kv/split-rows.ts';
import { splitStepIn } from '../../core/kv/split-step.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { isBytes } from '../../network/rpc/shapes.ts';
import { isUnanswered, type LeaderCall, type LeaderCallArgs, type LeaderCalls } from '../routing/leader-calls.ts';
import type { Leadership, Leaderships } from './leadership.ts';
import { readRows, removalOf, rowsPerEntryMax, type PageSize, type RowCursor, type RowPage } from './rows.ts';

export type ChildStep = Extract<SplitStep, { step: 'reset' | 'load' | 'open' }>;

/** Where the parent stands. The child continues from there. */
export type ParentState = { readonly incarnation: number; readonly logTime: number };

/** The child's state after a step. */
export type ChildState = {
  readonly type: 'applied';
  readonly accepted: boolean;
  readonly incarnation: number;
  readonly index: number;
  readonly keys: number;
  readonly bytes: number;
};

/** The call may be repeated. */
export type Blocked = { readonly type: 'blocked'; readonly detail: string };

type StepRequest = ParentState & { readonly body: Uint8Array };
type LeftoversRequest = { readonly attempt: number; readonly from: RowCursor };
/** `body` is a `load` of the rows' removals. */
type Leftovers = { readonly type: 'rows'; readonly body: Uint8Array; readonly next: RowCursor | null };

export class ChildCalls {
  readonly #calls: LeaderCalls;
  readonly #step: LeaderCall<StepRequest, ChildState | Blocked>;
  readonly #leftovers: LeaderCall<LeftoversRequest, Leftovers | Blocked>;

  constructor(calls: LeaderCalls, leaderships: Leaderships, entryBytes: number) {
    const page = { limit: rowsPerEntryMax, bytesMax: entryBytes };
    this.#calls = calls;
    this.#step = {
      kind: 'split.step',
      decodePayload: decodeStepRequest,
      decodeResponse: (fields) => decodeChildState(fields) ?? decodeBlocked(fields),
      handle: (partition, request, deadlineAt) =>
        leaderships.run(partition, (child) => takeStep(child, request, deadlineAt)),
    };
    this.#leftovers = {
      kind: 'split.leftovers',
      decodePayload: decodeLeftoversRequest,
      decodeResponse: (fields) => decodeLeftovers(fields) ?? decodeBlocked(fields),
      handle: (partition, request) => leaderships.run(partition, (child) => listLeftovers(child, request, page)),
    };
  }

  register(server: RpcRegistry): void {
    this.#calls.register(server, this.#step);
    this.#calls.register(server, this.#leftovers);
  }

  step(partition: PartitionId, request: StepRequest, deadlineAt: number): Promise<ChildState | Blocked> {
    return this.#ask(this.#step, { partition, payload: request, deadlineAt });
  }

  /** A page of the removals that undo what earlier attempts have loaded. */
  async leftovers(
    partition: PartitionId,
    request: LeftoversRequest,
    deadlineAt: number,
  ): Promise<(RowPage & { readonly type: 'rows' }) | Blocked> {
    const response = await this.#ask(this.#leftovers, { partition, payload: request, deadlineAt });
    if (response.type === 'blocked') return response;
    return { type: 'rows', rows: rowsIn(response.body) ?? [], next: response.next ?? undefined };
  }

  async #ask<Payload extends Fields, Reply extends Fields>(
    call: LeaderCall<Payload, Reply>,
    args: LeaderCallArgs<Payload>,
  ): Promise<Reply | Blocked> {
    const response = await this.#calls.ask(call, args);
    return isUnanswered(response) ? blocked(`no leader of partition ${args.partition} responds`) : response;
  }
}

/**
 * Safety: the child first takes its parent's generation, or its revisions would fall below those of its keys. Its clock
 * steps only when it opens, because the parent may lose time until then, and would give later keys earlier times.
 */
async function takeStep(
  { replica, propose, check }: Leadership,
  { body, incarnation, logTime }: StepRequest,
  deadlineAt: number,
): Promise<ChildState | Blocked | undefined> {
  const { isOpen } = replica.range();
  const generation = (): number => replica.configuration().configuration.incarnation;
  if (!isOpen && generation() < incarnation) {
    const raised = replica.changeConfiguration({ type: 'raiseIncarnation', incarnation });
    if (raised.type !== 'appended') return blocked("the child cannot take its parent's generation yet");
  }
  if (!isOpen && logTime > 0) {
    replica.logClock.advanceTo(logTime);
    if (replica.logClock.now() < logTime) return blocked("the child cannot take its parent's time yet");
  }
  // The log stamps and keeps the body, and the call may be repeated.
  const result = await propose(Buffer.from(body), deadlineAt);
  if (result.type === 'failed') return blocked(result.detail);
  check();
  const { appliedIndex: index, keys, bytes } = replica.machineState();
  return { type: 'applied', accepted: result.accepted, incarnation: generation(), index, keys, bytes };
}

/** No quorum is needed: once the attempt's `reset` is applied, only that attempt adds rows. */
async function listLeftovers(
  child: Leadership,
  { attempt, from }: LeftoversRequest,
  page: PageSize,
): Promise<Leftovers | Blocked> {
  if (child.replica.range().attempt < attempt) return blocked("the child's leader lags behind");
  const { rows, next } = await readRows(child, from, page);
  const body = encodeCommand({ type: 'split', step: 'load', attempt, loads: 0, rows: rows.map(removalOf) });
  return { type: 'rows', body, next: next ?? null };
}

function blocked(detail: string): Blocked {
  return { type: 'blocked', detail };
}

function rowsIn(body: Uint8Array): readonly SplitRow[] | undefined {
  const step = splitStepIn(body);
  return step?.step === 'load' ? step.rows : undefined;
}

/** Safety: a command that cannot be decoded would stop every replica. */
function decodeStepRequest({ body, incarnation, logTime }: Fields): StepRequest | undefined {
  if (!isBytes(body) || !isCount(incarnation) || !isCount(logTime)) return undefined;
  const step = splitStepIn(body)?.step;
  return step === 'reset' || step === 'load' || step === 'open' ? { body, incarnation, logTime } : undefined;
}

function decodeChildState({ type, accepted, incarnation, index, keys, bytes }: Fields): ChildState | undefined {
  if (type !== 'applied' || typeof accepted !== 'boolean') return undefined;
  if (!isCount(incarnation) || !isCount(index) || !isCount(keys) || !isCount(bytes)) return undefined;
  return { type, accepted, incarnation, index, keys, bytes };
}

function decodeLeftoversRequest({ attempt, from }: Fields): LeftoversRequest | undefined {
  const cursor = decodeCursor(from);
  return isCount(attempt) && cursor !== undefined ? { attempt, from: cursor } : undefined;
}

function decodeLeftovers({ type, body, next }: Fields): Leftovers | undefined {
  const cursor = next === null ? null : decodeCursor(next);
  if (type !== 'rows' || !isBytes(body) || rowsIn(body) === undefined || cursor === undefined) return undefined;
  return { type, body, next: cursor };
}

function decodeCursor(cursor: unknown): RowCursor | undefined {
  const { table, at, name } = fieldsOf(cursor);
  return isCount(table) && isCount(at) && isBytes(name) ? { table, at, name } : undefined;
}

function decodeBlocked({ type, detail }: Fields): Blocked | undefined {
  return type === 'blocked' && typeof detail === 'string' ? blocked(detail) : undefined;
}
