/** The peer calls that read a node's recent calls and writers. The node that asks has authorized the report. */
import { decodeAll, fieldsOf, isCount, isListOf } from '../../../base/shapes.ts';
import type { Rpc } from '../../../network/rpc/rpc.ts';
import { decodeCaller, type CallerId } from './caller.ts';
import type { Scaled } from './priority-sample.ts';
import { measures, type Usage, type UsageQuery } from './recent-calls.ts';
import type { WriteId } from './recent-writers.ts';

export const callsRpc: Rpc<UsageQuery, readonly Scaled<Usage>[]> = {
  name: 'diagnosis.calls',
  decodeRequest(payload) {
    const { lastMs, prefix, callers, writesOnly, samplesMax } = fieldsOf(payload);
    if (!isCount(lastMs) || !isText(prefix) || !isListOf(callers, isText) || !isCount(samplesMax)) return undefined;
    return { lastMs, prefix, callers, writesOnly: writesOnly === true, samplesMax };
  },
  decodeResponse: (payload) => decodeAll(payload, decodeSample),
};

export const writersRpc: Rpc<readonly WriteId[], readonly (CallerId | null)[]> = {
  name: 'diagnosis.writers',
  decodeRequest: (payload) => decodeAll(payload, decodeWriteId),
  decodeResponse: (payload) => decodeAll(payload, (caller) => decodeCaller(caller) ?? null),
};

function decodeSample(encoded: unknown): Scaled<Usage> | undefined {
  const { item, scale } = fieldsOf(encoded);
  return isUsage(item) && isAmount(scale) ? { item, scale } : undefined;
}

function isUsage(item: unknown): item is Usage {
  const fields = fieldsOf(item);
  const { caller, operation, target, name, transactionKeys } = fields;
  if (decodeCaller(caller) === undefined || !isText(operation) || !isText(name)) return false;
  if (target !== 'key' && target !== 'prefix' && target !== 'none') return false;
  return isCount(transactionKeys) && measures.every((measure) => isAmount(fields[measure]));
}

function decodeWriteId(encoded: unknown): WriteId | undefined {
  const { hash, revision } = fieldsOf(encoded);
  return isCount(hash) && isCount(revision) ? { hash, revision } : undefined;
}

function isText(value: unknown): value is string {
  return typeof value === 'string';
}

function isAmount(value: unknown): value is number {
  return typeof value === 'number' && value >= 0 && value < Infinity;
}
