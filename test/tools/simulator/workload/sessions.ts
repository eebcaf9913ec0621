/**
 * A client whose sessions expire. Each request increments the session's own counters, so they show how often it was
 * applied. The client repeats requests before and after the expiry: each gets its first result or `session_expired`.
 *
 * A session's record lives for minutes, longer than the faults last. So the client proposes the sweep that removes it,
 * as the leader would later. Only `outlive` waits for the leader's own sweep.
 */
import { sessionId, sessionKey } from '../../../../src/api/session-keys.ts';
import type { Origin } from '../../../../src/cluster/replica/outcomes.ts';
import { keyHash } from '../../../../src/core/kv/key-hash.ts';
import { encodeCommand } from '../../../../src/core/kv/command.ts';
import type { TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import { recordNameOf, sessionUseMsMax } from '../../../../src/core/kv/sessions.ts';
import { unconditional, type CommandResult } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { anonymous } from '../../../../src/server/service/access.ts';
import { dedupFor } from '../../../../src/server/service/idempotency.ts';
import { Violation } from '../violation.ts';
import { call, sleep } from './client.ts';
import { sendTransaction, type TransactionWorkloadOptions } from './transactions.ts';

export interface SessionClientOptions extends TransactionWorkloadOptions {
  readonly partitionOf: (key: Uint8Array) => PartitionId;
}

interface Session {
  readonly id: string;
  readonly keys: readonly Buffer[];
  readonly increments: TransactionCommand;
  /** The highest sequence number that was sent, and the highest that has a result. */
  sent: number;
  applied: number;
  record: 'kept' | 'maybe removed' | 'removed';
  /** The leader that acknowledged the last change of the record. */
  changedBy?: Origin;
}

/**
 * Whether a response may come from a leader that has not applied the record's last change. A leader that cannot propose
 * a retry returns the result that it has, without a quorum (`IdempotentRequests.refuse`). Only the leader of another term
 * can lack a change that was acknowledged.
 */
export function mayLackChange(responder: Origin, changedBy: Origin | undefined): boolean {
  return responder.partition === changedBy?.partition && responder.term !== changedBy.term;
}

/** A removed session expires all that were issued before it, so other clients use later issue times than this. */
export const expiringIssueTimeMax = 1e9;

export class SessionClient {
  /** Requests that were refused because their session's record had been removed. */
  expired = 0;
  readonly #options: SessionClientOptions;
  #issuedAt = 0;
  #stopped = false;
  #running: Promise<void> = Promise.resolve();

  constructor(options: SessionClientOptions) {
    this.#options = options;
  }

  start(): void {
    const { scheduler, random, violated } = this.#options;
    const run = async (): Promise<void> => {
      while (!this.#stopped) {
        await sleep(scheduler, random.between(200, 2000));
        await this.#round();
      }
    };
    this.#running = run().catch(violated);
  }

  stop(): void {
    this.#stopped = true;
  }

  /** A result is kept for the retention time, and the leader removes it soon after. Call it after the faults. */
  async outlive(retentionMs: number): Promise<void> {
    const { scheduler } = this.#options;
    await this.#running;
    const session = this.#open();
    const settle = async (): Promise<void> => {
      while (!(await this.#request(session, 1))) await sleep(scheduler, 100);
    };
    await settle();
    await sleep(scheduler, retentionMs);
    await settle();
    session.record = 'maybe removed';
    await sleep(scheduler, 2 * sessionUseMsMax);
    for (const before = this.expired; this.expired === before; await sleep(scheduler, 2000)) await settle();
    await this.#checkCounters(session);
  }

  #open(): Session {
    this.#issuedAt += 1;
    const names = ['a', 'b'].slice(0, this.#options.random.whole(1, 2));
    const keys = names.map((name) => Buffer.from(`session-${this.#issuedAt}/${name}`));
    const then = keys.map((key) => ({ type: 'increment', key, by: 1n, ttlMs: 0, conditions: unconditional }) as const);
    const increments = { type: 'transaction', compare: [], then, otherwise: [] } as const;
    return { id: sessionId(this.#issuedAt, Buffer.alloc(10)), keys, increments, sent: 0, applied: 0, record: 'kept' };
  }

  async #round(): Promise<void> {
    const { scheduler, random } = this.#options;
    const session = this.#open();
    const next = (): Promise<boolean> => this.#request(session, session.applied + 1);
    const repeat = (): Promise<boolean> => this.#request(session, random.whole(1, session.sent));
    for (let count = random.whole(1, 2); count > 0; count -= 1) await next();
    if (random.chance(0.5)) await repeat();
    // The removal may land between the steps of a transaction.
    const removal = sleep(scheduler, random.magnitude(1, 30)).then(() => this.#removeRecord(session));
    await Promise.all([removal, random.chance(0.5) && next()]);
    await repeat();
    await this.#checkCounters(session);
  }

  /** Returns whether the outcome is known. A sequence number follows only one that was applied, so it is the count. */
  async #request(session: Session, sequence: number): Promise<boolean> {
    const { trace } = this.#options;
    const { changedBy } = session;
    const isGone = session.record === 'removed' || sequence < session.applied;
    session.sent = Math.max(session.sent, sequence);
    const settled = await sendTransaction(this.#options, session.increments, sessionKey(session.id, 0, sequence));
    if (settled.type !== 'answered' || settled.response.type !== 'done') return false;
    const { result, origin, replayed } = settled.response;
    const mustExpire = isGone && !(replayed && mayLackChange(origin, changedBy));
    trace.text(`session ${result.type}`);
    trace.note(() => `request ${sequence} of session ${session.id}: ${result.type}`);
    if (result.type === 'session_expired') {
      if (sequence < session.sent) return true;
      if (session.record === 'kept') throw violation(session, `lost the result of its latest request, ${sequence}`);
      this.expired += 1;
      return true;
    }
    const counts = countsOf(result);
    if (mustExpire || counts?.every((count) => count === sequence) !== true) {
      const expected = mustExpire ? 'session_expired' : sequence;
      throw violation(session, `got ${counts?.join() ?? result.type} for request ${sequence}, instead of ${expected}`);
    }
    if (sequence > session.applied) {
      session.applied = sequence;
      session.changedBy = origin;
    }
    return true;
  }

  async #removeRecord(session: Session): Promise<void> {
    const { nodes, timeoutMs, partitionOf } = this.#options;
    const [lowest] = session.keys.toSorted((one, other) => keyHash(one) - keyHash(other)) as [Buffer];
    const partition = partitionOf(lowest);
    const name = recordNameOf(dedupFor(sessionKey(session.id, 0, 1), anonymous.id)(session.increments).name);
    const node = nodes.find((candidate) => candidate.replica(partition)?.leads === true);
    const at = node?.recordTime(partition, name);
    if (node === undefined || at === undefined) return;
    session.record = 'maybe removed';
    const body = encodeCommand({ type: 'sweep', expire: [], forget: [{ name, at }] });
    const run = () => {
      const deadlineAt = (node.admin()?.nowMs() ?? 0) + timeoutMs;
      return node.execute({ type: 'write', partition, body }, { route: 'forward', hops: 0, deadlineAt });
    };
    const outcome = await call(this.#options, { node, waitMs: 2 * timeoutMs, run });
    const isRemoved = outcome?.type === 'done' && outcome.result.type === 'swept' && outcome.result.forgotten > 0;
    // After a split, the child has a record of its own.
    if (!isRemoved || partitionOf(lowest) !== partition) return;
    session.record = 'removed';
    session.changedBy = outcome.origin;
  }

  async #checkCounters(session: Session): Promise<void> {
    const then = session.keys.map((key) => ({ type: 'get', key }) as const);
    const settled = await sendTransaction(this.#options, { ...session.increments, then }, undefined);
    const counts = settled.type === 'answered' && settled.response.type === 'done' && countsOf(settled.response.result);
    if (counts === false || counts === undefined) return;
    const { applied, sent } = session;
    if (counts.every((count) => count === counts[0] && count >= applied && count <= sent)) return;
    throw violation(session, `counted ${counts.join()} after ${applied} of ${sent} requests were acknowledged`);
  }
}

function countsOf(result: CommandResult): number[] | undefined {
  if (result.type !== 'transaction') return undefined;
  return result.results.map((one) => (one.type === 'value' ? Number(Buffer.from(one.record.value).toString()) : 0));
}

function violation({ id }: Session, what: string): Violation {
  return new Violation('sessions', `session ${id} ${what}`);
}
