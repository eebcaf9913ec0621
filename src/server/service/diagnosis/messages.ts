/** The peer calls that read a node's recent calls and writers. The node that asks has authorized the report. */
import * as v from 'valibot';
import * as field from '../../../network/rpc/fields.ts';
import type { Schema } from '../../../network/rpc/rpc.ts';
import { defineRpc } from '../../../network/rpc/schema.ts';
import type { CallerId } from './caller.ts';
import { measures, type CallUsage, type UsageQuery } from './recent-calls.ts';

const querySchema: Schema<UsageQuery> = v.object({
  lastMs: field.count,
  prefix: v.string(),
  callers: field.texts,
  writesOnly: field.flag,
  samplesMax: field.count,
});

const callerSchema: Schema<CallerId> = v.object({ tokenId: v.string(), address: v.string(), client: v.string() });

const usageSchema: Schema<CallUsage> = v.object({
  caller: callerSchema,
  operation: v.string(),
  target: v.picklist(['key', 'prefix', 'none']),
  name: v.string(),
  transactionKeys: field.count,
  ...v.entriesFromList(measures, field.amount),
});

export const callsRpc = defineRpc({
  name: 'diagnosis.calls',
  request: querySchema,
  response: v.array(v.object({ item: usageSchema, scale: field.amount })),
});

export const writersRpc = defineRpc({
  name: 'diagnosis.writers',
  request: v.array(v.object({ hash: field.count, revision: field.count })),
  response: v.array(field.orNull(callerSchema)),
});
