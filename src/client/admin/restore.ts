import { isUint8Array } from 'node:util/types';
import type { Documented } from '../../api/schemas.ts';
import { jsonOf } from '../calls/responses.ts';
import type { Caller, CallLimits } from '../calls/caller.ts';
import { invalidArgument } from '../flotilla-error.ts';
import type { BackupSource, Restored, RestoreOptions } from '../options.ts';

/** An abort deletes every imported key before it responds. */
export const abortTimeoutMsDefault = 30 * 60_000;

const sliceBytes = 64 * 1024;

export async function restore(
  caller: Caller,
  source: BackupSource,
  { generation, credentials, credentialsOnly }: RestoreOptions,
  limits: CallLimits,
): Promise<Restored> {
  const chunks = chunksOf(source);
  const query = new URLSearchParams();
  if (generation !== undefined) query.set('generation', String(generation));
  if (credentials === true) query.set('credentials', 'true');
  if (credentialsOnly === true) query.set('credentials_only', 'true');
  const sourceErrors: unknown[] = [];
  async function* upload(): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of chunks) {
        limits.signal?.throwIfAborted();
        if (!isUint8Array(chunk)) throw invalidArgument('A backup is binary. Read it without an encoding.');
        yield chunk;
      }
    } catch (error) {
      sourceErrors.push(error);
      throw error;
    }
  }
  try {
    const response = await caller.call({
      method: 'POST',
      path: query.size === 0 ? '/v1/restore' : `/v1/restore?${query.toString()}`,
      headers: { 'Content-Type': 'application/octet-stream', Expect: '100-continue' },
      upload: upload(),
      ...{ ...limits, once: true, newRoute: true },
      advice: (code) => (code === 'restore_failed' ? '' : 'The restore may be unfinished. Run it again, or abort it.'),
    });
    const restored = jsonOf(response, 'unknown') as Documented<'restored', Restored>;
    return { ...restored, createdAt: new Date(restored.createdAt) };
  } catch (error) {
    throw sourceErrors.length > 0 ? sourceErrors[0] : error;
  }
}

export async function abortRestore(caller: Caller, limits: CallLimits): Promise<boolean> {
  const call = { method: 'DELETE', path: '/v1/restore', ...limits, once: true, newRoute: true } as const;
  const response = await caller.call({ ...call, advice: () => 'The abort may be unfinished. It is safe to repeat.' });
  return (jsonOf(response, 'unknown') as Documented<'restoreAborted', { aborted: boolean }>).aborted;
}

/** Repeats an abort that has used up `timeoutMs`, for as long as the cluster's keys keep getting fewer. */
export async function abortWhileProgressing(
  abort: () => Promise<boolean>,
  { timeoutMs, countKeys }: { readonly timeoutMs: number; readonly countKeys: () => Promise<number> },
): Promise<boolean> {
  for (let keysBefore = Infinity; ;) {
    const startedAtMs = performance.now();
    try {
      // The node continues after a timeout, so the earlier call may have done the rest.
      return (await abort()) || keysBefore < Infinity;
    } catch (error) {
      // A timer may fire a little early.
      if (performance.now() - startedAtMs < 0.99 * timeoutMs) throw error;
      const keys = await countKeys().catch(() => Infinity);
      if (keys >= keysBefore) throw error;
      keysBefore = keys;
    }
  }
}

function chunksOf(source: unknown): AsyncIterable<unknown> | Iterable<unknown> {
  if (isUint8Array(source)) {
    const count = Math.ceil(source.length / sliceBytes);
    return Array.from({ length: count }, (_, at) => source.subarray(at * sliceBytes, (at + 1) * sliceBytes));
  }
  if (typeof source === 'object' && source !== null && (Symbol.asyncIterator in source || Symbol.iterator in source)) {
    return source as AsyncIterable<unknown>;
  }
  throw invalidArgument('restore() takes the bytes of a backup or a stream of them, such as createReadStream(path).');
}
