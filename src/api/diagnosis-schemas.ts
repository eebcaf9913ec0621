/** The schemas of the reports that say who causes load, what takes space, and who changed a key. */
import { base64, count, flag, list, name, object, text, time } from './schema-parts.ts';

const amount = { type: 'number', minimum: 0 } as const;

const callerFields = {
  tokenId: text,
  tokenName: { ...text, description: 'Absent once the token is revoked.' },
  address: { ...text, description: 'The network address that the node saw.' },
  client: { ...text, description: 'The `Flotilla-Client` header.' },
} as const;

const callerGroupFields = {
  ...callerFields,
  clients: { ...count, description: 'Present if this stands for several clients: at least so many.' },
} as const;

const callerShares = {
  ...list(object({ share: { ...amount, description: 'From 0 to 1.' } }, callerGroupFields)),
  description: 'Up to three callers, ordered by the sum of their token or address, and then by their own share.',
} as const;

/** Exactly one of the four is present. */
const keyOrPrefix = { key: text, keyBase64: base64, prefix: text, prefixBase64: base64 } as const;

const load = {
  callsPerSecond: { ...amount, description: 'Each operation or comparison of a batch or a transaction is a call.' },
  readBytesPerSecond: amount,
  writtenBytesPerSecond: amount,
  costPerSecond: { ...amount, description: 'In the units of the scheduler, where a small put costs 1.' },
  refusalsPerSecond: { ...amount, description: 'The calls that were refused for overload, a quota or access.' },
  watches: { ...count, description: 'The watches that are open now.' },
  operation: { ...text, description: 'The kind of call with the largest share, such as `get`, `scan` or `txn`.' },
} as const;

const width = { transactionKeysMax: { ...count, description: 'The keys of the widest transaction.' } } as const;

const keyLoads = list(object({ ...load, callers: callerShares }, { ...keyOrPrefix, ...width }));

const missing = {
  ...list(name),
  description: 'Members whose callers are unknown, because they are unreachable or still joining.',
} as const;

const top = object({
  lastMs: { ...count, description: 'The period that the rates cover.' },
  sampled: { ...flag, description: 'The figures are estimated from a sample of the calls.' },
  total: object(load, width),
  callers: list(object(load, { ...callerGroupFields, ...width })),
  keys: keyLoads,
  ranges: {
    ...keyLoads,
    description: 'Folders and scanned prefixes. Each but the empty one includes the calls on all keys below it.',
  },
  watches: { ...keyLoads, description: 'The keys and prefixes with the most open watches.' },
  missing,
});

const size = {
  keys: count,
  bytes: { ...count, description: 'The size of the keys and values, in one replica.' },
} as const;

const sizes = object(
  {
    ...size,
    missing,
    entries: {
      ...list(
        object(
          { ...size, writtenBytesPerSecond: { ...amount, description: 'In the last minute.' }, writers: callerShares },
          keyOrPrefix,
        ),
      ),
      description:
        'The largest folders, and keys in no folder, largest first. Each is whole, and in one response only.',
    },
  },
  { cursor: { ...text, description: 'Continues an unfinished request. Add up `keys` and `bytes` of all responses.' } },
);

const change = object(
  { at: time, type: { enum: ['put', 'delete', 'expire'] }, revision: count, partition: count },
  {
    key: text,
    keyBase64: base64,
    mayBeEarlier: {
      ...flag,
      description: '`at` is only an upper bound, because all replicas may have restarted since.',
    },
    size: { ...count, description: 'The bytes of a put’s value, even if the value is omitted.' },
    value: text,
    valueBase64: base64,
    contentType: text,
    caller: { ...object({}, callerFields), description: 'Absent if it is unknown.' },
  },
);

const horizon = object(
  {
    partition: count,
    reason: {
      ...text,
      description: '`compacted`, `split`, `recovered`, `unread` or `unavailable`. More may be added.',
    },
    detail: text,
  },
  { since: { ...time, description: 'All changes after this time are known. Absent if none is.' } },
);

const changes = object({
  changes: { ...list(change), description: 'Newest first.' },
  more: { ...flag, description: 'The logs hold older changes, which the limit has cut off.' },
  horizons: { ...list(horizon), description: 'The partitions whose earlier changes are unknown, and why.' },
  missing,
});

export const diagnosisSchemas = { clusterTop: top, clusterSizes: sizes, clusterChanges: changes };
