/** The calls with which a parent's leader fills and opens its child. The child's leader serves them. */
import * as v from 'valibot';
import type { Fields } from '../../base/shapes.ts';
import { encodeCommand } from '../../core/kv/command.ts';
import type { SplitStep } from '../../core/kv/commands/split-codec.ts';
import type { SplitRow } from '../../core/kv/split-rows.ts';
import { splitStepIn } from '../../core/kv/split-step.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import * as field from '../../network/rpc/fields.ts';
import type { Schema } from '../../network/rpc/rpc.ts';
import type { Infer } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { isUnanswered, type LeaderCall, type LeaderCallArgs, type LeaderCalls } from '../routing/leader-calls.ts';
import type { SplitLeadership, SplitLeaderships } from './leadership.ts';
import { readRows, removalOf, rowsPerEntryMax, type RowPageSize, type RowCursor, type SplitRowPage } from './rows.ts';

export type ChildStep = Extract<SplitStep, { step: 'reset' | 'load' | 'open' }>;

/** Where the parent stands. The child continues from there. */
const parentStateSchema = v.object({ incarnation: field.count, logTime: field.count });

/** The child's state after a step. */
const childStateSchema = v.object({
  type: v.literal('applied'),
  accepted: v.boolean(),
  incarnation: field.count,
  index: field.count,
  keys: field.count,
  bytes: field.count,
});
export type ChildState = Infer<typeof childStateSchema>;

/** The call may be repeated. */
const blockedSchema = v.object({ type: v.literal('blocked'), detail: v.string() });
export type ChildCallBlocked = Infer<typeof blockedSchema>;

const stepRequestSchema = v.object({
  /** Safety: a command that cannot be decoded would stop every replica. */
  body: v.pipe(field.bytes, v.check(isChildStep)),
  ...parentStateSchema.entries,
});
type ChildStepRequest = Infer<typeof stepRequestSchema>;

const cursorSchema: Schema<RowCursor> = v.object({ table: field.count, at: field.count, name: field.bytes });

const leftoversRequestSchema = v.object({ attempt: field.count, from: cursorSchema });
type ChildLeftoversRequest = Infer<typeof leftoversRequestSchema>;

const leftoversSchema = v.object({
  type: v.literal('rows'),
  /** A `load` of the rows' removals. */
  body: v.pipe(
    field.bytes,
    v.check((body) => rowsIn(body) !== undefined),
  ),
  next: v.nullable(cursorSchema),
});
type Leftovers = Infer<typeof leftoversSchema>;

export class ChildCalls {
  readonly #calls: LeaderCalls;
  readonly #step: LeaderCall<ChildStepRequest, ChildState | ChildCallBlocked>;
  readonly #leftovers: LeaderCall<ChildLeftoversRequest, Leftovers | ChildCallBlocked>;

  constructor(calls: LeaderCalls, leaderships: SplitLeaderships, entryBytes: number) {
    const page = { limit: rowsPerEntryMax, bytesMax: entryBytes };
    this.#calls = calls;
    this.#step = {
      kind: 'split.step',
      payload: stepRequestSchema,
      result: v.variant('type', [childStateSchema, blockedSchema]),
      handle: (partition, request, deadlineAt) =>
        leaderships.run(partition, (child) => takeStep(child, request, deadlineAt)),
    };
    this.#leftovers = {
      kind: 'split.leftovers',
      payload: leftoversRequestSchema,
      result: v.variant('type', [leftoversSchema, blockedSchema]),
      handle: (partition, request) => leaderships.run(partition, (child) => listLeftovers(child, request, page)),
    };
  }

  register(server: RpcRegistry): void {
    this.#calls.register(server, this.#step);
    this.#calls.register(server, this.#leftovers);
  }

  step(partition: PartitionId, request: ChildStepRequest, deadlineAt: number): Promise<ChildState | ChildCallBlocked> {
    return this.#ask(this.#step, { partition, payload: request, deadlineAt });
  }

  /** A page of the removals that undo what earlier attempts have loaded. */
  async leftovers(
    partition: PartitionId,
    request: ChildLeftoversRequest,
    deadlineAt: number,
  ): Promise<(SplitRowPage & { readonly type: 'rows' }) | ChildCallBlocked> {
    const response = await this.#ask(this.#leftovers, { partition, payload: request, deadlineAt });
    if (response.type === 'blocked') return response;
    return { type: 'rows', rows: rowsIn(response.body) ?? [], next: response.next ?? undefined };
  }

  async #ask<Payload extends Fields, Reply extends Fields>(
    call: LeaderCall<Payload, Reply>,
    args: LeaderCallArgs<Payload>,
  ): Promise<Reply | ChildCallBlocked> {
    const response = await this.#calls.ask(call, args);
    return isUnanswered(response) ? blocked(`no leader of partition ${args.partition} responds`) : response;
  }
}

/**
 * Safety: the child first takes its parent's generation, or its revisions would fall below those of its keys. Its clock
 * steps only when it opens, because the parent may lose time until then, and would give later keys earlier times.
 */
async function takeStep(
  { replica, propose, check }: SplitLeadership,
  { body, incarnation, logTime }: ChildStepRequest,
  deadlineAt: number,
): Promise<ChildState | ChildCallBlocked | undefined> {
  const { isOpen } = replica.range();
  const generation = (): number => replica.configuration().configuration.generation;
  if (!isOpen && generation() < incarnation) {
    const raised = replica.changeConfiguration({ type: 'raiseGeneration', generation: incarnation });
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
  child: SplitLeadership,
  { attempt, from }: ChildLeftoversRequest,
  page: RowPageSize,
): Promise<Leftovers | ChildCallBlocked> {
  if (child.replica.range().attempt < attempt) return blocked("the child's leader lags behind");
  const { rows, next } = await readRows(child, from, page);
  const body = encodeCommand({ type: 'split', step: 'load', attempt, loads: 0, rows: rows.map(removalOf) });
  return { type: 'rows', body, next: next ?? null };
}

function blocked(detail: string): ChildCallBlocked {
  return { type: 'blocked', detail };
}

function rowsIn(body: Uint8Array): readonly SplitRow[] | undefined {
  const step = splitStepIn(body);
  return step?.step === 'load' ? step.rows : undefined;
}

function isChildStep(body: Uint8Array): boolean {
  const step = splitStepIn(body)?.step;
  return step === 'reset' || step === 'load' || step === 'open';
}
