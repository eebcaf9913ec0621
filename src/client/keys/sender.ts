/** Sends a call in a request of its own, and gives a write its idempotency key. */
import { randomUUID } from 'node:crypto';
import type { Caller, CallLimits, CallPolicy } from '../calls/caller.ts';
import { FlotillaError } from '../flotilla-error.ts';
import type { KeyOperation } from './key-operation.ts';
import type { BatchResult, TxnResult } from '../options.ts';
import { runBatch } from './run-batch.ts';
import type { Sessions } from '../calls/sessions.ts';
import { sendSingle, type OperationSuccess } from './single.ts';
import { sendTransaction, type PreparedTransaction } from './txn.ts';

export interface WriteSettings extends CallLimits {
  /** Set only if the application supplied it. */
  readonly idempotencyKey?: string | undefined;
  /** The key of an attempt in a shared request that may have taken effect. */
  readonly sentAs?: string | undefined;
}

export class Sender {
  readonly #caller: Caller;
  readonly #sessions: Sessions;

  constructor(caller: Caller, sessions: Sessions) {
    this.#caller = caller;
    this.#sessions = sessions;
  }

  single(operation: KeyOperation, settings: WriteSettings): Promise<OperationSuccess> {
    if (operation.op === 'get') return sendSingle(this.#caller, operation, limitsOf(settings));
    return this.once(settings, (policy) => sendSingle(this.#caller, operation, policy));
  }

  transaction(prepared: PreparedTransaction, settings: WriteSettings): Promise<TxnResult> {
    const partitions = this.#caller.routing.leaders.spreadOf(prepared.keys);
    const send = (policy: CallPolicy): Promise<TxnResult> =>
      sendTransaction(this.#caller, prepared, { partitions, ...policy });
    // A read-only transaction needs no idempotency record.
    return prepared.writes ? this.once(settings, send) : send(limitsOf(settings));
  }

  batch(operations: readonly KeyOperation[], settings: WriteSettings): Promise<BatchResult[]> {
    const send = (policy: CallPolicy): Promise<BatchResult[]> => runBatch(this.#caller, operations, policy);
    if (operations.every(({ op }) => op === 'get')) return send(limitsOf(settings));
    return this.once(settings, send, (results) => results.every(({ type }) => type !== 'failed'));
  }

  /** Runs a write at most once. `isFinal` is false for a result that hands the idempotency key to the application. */
  async once<Result>(
    settings: WriteSettings,
    send: (policy: CallPolicy) => Promise<Result>,
    isFinal: (result: Result) => boolean = () => true,
  ): Promise<Result> {
    const { idempotencyKey, sentAs } = settings;
    const limits = limitsOf(settings);
    if (idempotencyKey !== undefined) {
      const supplied = { idempotencyKey, keySupplied: true, ...limits };
      return send(sentAs === undefined ? supplied : { sentBefore: true, ...supplied });
    }
    if (sentAs !== undefined) return send({ ...limits, idempotencyKey: sentAs, sentBefore: true });
    const ticket = this.#sessions.take();
    try {
      const result = await send({ idempotencyKey: ticket.key, ...limits });
      if (isFinal(result)) ticket.release();
      return result;
    } catch (error) {
      if (!(error instanceof FlotillaError && hasRefusedSession(error))) throw error;
      this.#sessions.suspend();
      // Safety: under another key, a batch would repeat the writes that other partitions have applied.
      if (error.outcome !== 'not_applied' || error.code !== 'session_expired') throw error;
      return send({ ...limits, idempotencyKey: randomUUID() });
    }
  }
}

function limitsOf(settings: WriteSettings): CallLimits {
  const { timeoutMs, defaultTimeout, signal, deadlineAtMs, earlier, onNoLeader, onStall, trace } = settings;
  return { timeoutMs, defaultTimeout, signal, deadlineAtMs, earlier, onNoLeader, onStall, trace };
}

/** The session was refused before any attempt could take effect, for the write or for one of a batch. */
function hasRefusedSession(error: FlotillaError): boolean {
  if (error.code === 'session_expired' && error.outcome === 'not_applied') return true;
  return error.results?.some((result) => result.type === 'failed' && hasRefusedSession(result.error)) === true;
}
