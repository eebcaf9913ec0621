/**
 * What to write in place of another store's option, where renaming it would change the meaning. A hint that is followed
 * literally must give what the application meant.
 */
import type { Hints, Lookalike } from './option-checker.ts';

function instead(names: string, advice: Lookalike['advice']): Lookalike {
  return { names: names.split(' '), advice };
}

const inMilliseconds = 'It is a duration in milliseconds.';
const ttlUsage = 'A number is in seconds; for another unit, pass text such as "500ms".';
const etagUsage = 'It takes the etag of an entry or result, not a revision.';
const exclusiveStart = 'Use start: key + "\\0", because start is inclusive.';
const bounds = 'In either direction, start is the inclusive lower bound and end the exclusive upper bound.';

export const hints = {
  milliseconds: { usage: inMilliseconds },
  wait: {
    usage: inMilliseconds,
    lookalikes: [instead('try ifAvailable blocking', 'This call waits. Call tryLock in order not to.')],
  },
  staleness: { usage: `${inMilliseconds} It needs consistency: "stale" or fallback: "stale".` },
  ttl: {
    usage: ttlUsage,
    lookalikes: [
      instead('ttlMs PX pttl', (value) => `Use ttl: "${typeof value === 'number' ? value : 500}ms". ${ttlUsage}`),
      instead(
        'EXAT PXAT expiresAt expireAt',
        'Use ttl: `${date - Date.now()}ms`, because ttl is a duration, not a point in time.',
      ),
      instead('expires expiry expiration', `Use ttl. It is a duration, not a point in time. ${ttlUsage}`),
    ],
  },
  lease: { usage: 'It takes a lease from store.lease(), or its id.' },
  ifMatch: {
    usage: etagUsage,
    lookalikes: [
      instead('XX ifExists', 'Use ifMatch: "*" to write only if the key exists.'),
      instead('prevValue onlyIf condition', 'Call txn to compare a value, or pass the etag of an entry as ifMatch.'),
    ],
  },
  ifNoneMatch: {
    usage: 'Pass "*" to write only if the key is absent.',
    lookalikes: [
      instead('prevExist', 'Use ifMatch: "*" for true, and ifNoneMatch: "*" for false.'),
      instead('overwrite', 'A write overwrites by default. To prevent that, use ifNoneMatch: "*".'),
    ],
  },
  by: { usage: 'It is the amount to add.' },
  consistency: {
    lookalikes: [
      instead('stale serializable', 'Use consistency: "stale" for true. Reads are linearizable by default.'),
      instead('consistent consistentRead', 'Omit it for true. Use consistency: "stale" for false.'),
    ],
  },
  prefix: { usage: 'It is the text that the keys begin with, and has no wildcards.' },
  snapshot: { lookalikes: [instead('snapshot atomic consistent', 'Use consistency: "snapshot" for true.')] },
  start: { usage: bounds, lookalikes: [instead('gt', exclusiveStart)] },
  after: {
    lookalikes: [instead('cursor', 'Call page, which takes and returns a cursor. A scan resumes with after: key.')],
  },
  cursor: {
    usage: 'It takes the cursor of the previous page.',
    lookalikes: [instead('offset skip page', 'Pages have no numbers. Pass the cursor of the previous page as cursor.')],
  },
  end: {
    usage: bounds,
    lookalikes: [
      instead('lte', 'Use end: key + "\\0", because end is exclusive.'),
      instead('to endKey max', `Use end, and append "\\0" to include that key. ${bounds}`),
    ],
  },
  limit: { usage: 'It ends the scan after that many entries; pageSize sets the entries per request.' },
  reverse: { usage: 'Pass true for descending key order.' },
  keysOnly: { lookalikes: [instead('values', 'Use keysOnly: true to omit the values. They are included by default.')] },
  from: { usage: 'It takes the cursor of an event or of watchCursor(), not a revision or a time.' },
  tls: {
    usage: 'Pass { ca } for a private CA, or {} for the CAs that Node.js trusts.',
    lookalikes: [instead('ca caFile', "Use tls: { ca }, with the file's contents.")],
  },
  token: {
    usage: 'It takes a token from "flotilla token create".',
    lookalikes: [instead('tokenFile', "Use token, with the file's contents.")],
  },
  connections: { usage: 'It applies to each node.' },
  exists: {
    lookalikes: [
      instead('absent missing notExists', 'Use exists: false to require an absent key.'),
      instead('ifNoneMatch', 'Use exists: false for "*". A comparison cannot test for a different ETag.'),
      instead('createRevision', 'Use exists: false for 0. A comparison cannot test the revision of creation.'),
    ],
  },
  etag: { usage: etagUsage },
  read: { usage: 'It is an array of key prefixes. It grants no writes.' },
  write: { lookalikes: [instead('readWrite', 'List the prefixes in both read and write.')] },
  roles: { usage: 'It is an array of role names.' },
} satisfies Record<string, Hints>;
