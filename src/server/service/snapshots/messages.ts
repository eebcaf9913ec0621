/** The peer calls with which a node opens, reads and releases views. `snapshots.ts` explains the protocol. */
import * as v from 'valibot';
import { fieldsOf } from '../../../base/shapes.ts';
import { decodeOutcome, encodeOutcome } from '../../../cluster/routing/forwarding.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { SharedRequest, SharedResponse } from '../../../cluster/routing/shared-read-messages.ts';
import { decodeAccount, encodeAccount, type Account } from '../../../cluster/scheduler/account.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import * as field from '../../../network/rpc/fields.ts';
import type { Rpc } from '../../../network/rpc/rpc.ts';
import { decode, defineNotification, defineRpc, type Infer } from '../../../network/rpc/schema.ts';

const positionSchema = v.object({ generation: field.count, index: field.count, logTime: field.count });

/** An instant's name and bounds. */
const viewsSchema = v.object({ id: field.hex32, from: field.bytes, to: v.nullable(field.bytes) });
export type ViewsName = Infer<typeof viewsSchema>;

export function viewsName(id: string, { from, to }: KeyBounds): ViewsName {
  return { id, from, to: to ?? null };
}

export function boundsIn({ from, to }: Omit<ViewsName, 'id'>): KeyBounds {
  return { from, to: to ?? undefined };
}

const openSchema = v.object({
  ...viewsSchema.entries,
  owner: v.string(),
  timeoutMs: field.count,
  /** The sender's term stamp, sampled after its call began. It can confirm the leaders. */
  termStamp: field.count,
  /** The partitions that the receiver is believed to lead. See `ViewQuery`. */
  parts: v.array(v.object({ partition: field.partitionId, splits: field.count, since: v.nullable(positionSchema) })),
});
export type OpenRequest = Infer<typeof openSchema>;

/**
 * - `opened`: the receiver has a view, and `position` names it.
 * - `changed`, `locked`: see `ViewResult`.
 * - Null: the receiver cannot serve the partition. A request through the router finds out why.
 */
const openResultSchema = v.nullable(
  v.object({ type: v.picklist(['opened', 'changed', 'locked']), position: positionSchema }),
);
export type OpenResult = Infer<typeof openResultSchema>;

export const openRpc = defineRpc({
  name: 'view.open',
  request: openSchema,
  response: v.array(openResultSchema),
  isResponseTo: (results, { parts }) => results.length === parts.length,
  shutdownReply: ({ parts }) => parts.map(() => null),
});

const renewSchema = v.object({
  ...viewsSchema.entries,
  parts: v.array(v.object({ partition: field.partitionId, position: positionSchema })),
});
export type RenewRequest = Infer<typeof renewSchema>;

/** The response has the latest position of each view, or null for one that is gone. */
export const renewRpc = defineRpc({
  name: 'view.renew',
  request: renewSchema,
  response: v.array(v.nullable(positionSchema)),
  isResponseTo: (positions, { parts }) => positions.length === parts.length,
});

export const releaseRpc = defineNotification('view.release', v.object({ ids: v.array(field.hex32) }));

/** Range reads whose `since` names a view. One whose view is gone has the outcome `partition_stopped`. */
export interface ViewReadRequest {
  readonly views: ViewsName;
  readonly shared: SharedRequest;
}

/** The reads and their outcomes have the form that they have in `read.many`. */
export function readRpc(readMany: Rpc<SharedRequest, SharedResponse>): Rpc<ViewReadRequest, SharedResponse> {
  return {
    name: 'view.read',
    encodeRequest: ({ views, shared }) => ({ views, shared: readMany.encodeRequest?.(shared) }),
    decodeRequest(payload) {
      const views = decode(viewsSchema, fieldsOf(payload)['views']);
      const shared = readMany.decodeRequest(fieldsOf(payload)['shared']);
      return views && shared && { views, shared };
    },
    encodeResponse: (response) => readMany.encodeResponse?.(response),
    decodeResponse: (payload, { shared }) => readMany.decodeResponse(payload, shared),
  };
}

const lookUpSchema = v.object({
  ...viewsSchema.entries,
  partition: field.partitionId,
  position: positionSchema,
  keys: v.array(field.bytes),
  /** Limits the keys and values. The first value is exempt. */
  bytesMax: field.count,
  timeoutMs: field.count,
  account: v.optional(field.decodedBy<Account>(decodeAccount)),
});
export type LookUpRequest = Infer<typeof lookUpSchema>;

/** The page has those that exist of the first `counted` keys. If the view is gone, the outcome is `partition_stopped`. */
export const lookUpRpc = defineRpc({
  name: 'view.lookup',
  request: lookUpSchema,
  response: field.decodedBy<KvOutcome>((payload) => decodeOutcome(payload, 'range')),
  encodeRequest: ({ account, ...request }) => ({ ...request, ...(account && { account: encodeAccount(account) }) }),
  encodeResponse: encodeOutcome,
}) as Rpc<LookUpRequest, KvOutcome>;

const cutSchema = v.object({
  from: field.bytes,
  to: v.nullable(field.bytes),
  owner: v.string(),
  timeoutMs: field.count,
});
export type JoinCutRequest = Infer<typeof cutSchema>;

const cutResponseSchema = v.nullable(
  v.object({
    name: field.hex32,
    parts: v.array(
      v.object({ partition: field.partitionId, splits: field.count, position: positionSchema, holder: field.nodeId }),
    ),
  }),
);
export type CutResponse = Infer<typeof cutResponseSchema>;

/** Joins the receiver's next cut. The response is null if none has succeeded in time. */
export const cutRpc = defineRpc({
  name: 'view.cut',
  request: cutSchema,
  response: cutResponseSchema,
  shutdownReply: () => null,
});
