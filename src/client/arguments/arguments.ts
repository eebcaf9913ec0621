/**
 * What each call accepts. To add an option, add it to its type and add one line to its table here. An alias must mean
 * the same as its option, given the option's `usage`. Any other name belongs among the lookalikes in `option-hints.ts`.
 */
import { isDate, isUint8Array } from 'node:util/types';
import { topSorts } from '../../api/limits.ts';
import type { EnableAuthOptions, NewToken, RevokeOptions, Role, RotateOptions } from '../options/auth.ts';
import type {
  CancelSplitsOptions,
  ChangeOptions,
  EventsOptions,
  HistoryOptions,
  NewNode,
  RevokeCertificateOptions,
} from '../options/cluster.ts';
import type { KeyChangesOptions, SizesOptions, TopOptions } from '../options/diagnosis.ts';
import { invalidArgument } from '../flotilla-error.ts';
import type * as Leases from '../options/leases.ts';
import { clientLimits } from '../limits.ts';
import { OptionChecker, isRecord, type Hints, type Rule, type Rules } from './option-checker.ts';
import { hints } from './option-hints.ts';
import type * as Options from '../options.ts';
import type { InitialWatchOptions, MirrorOptions, WatchCursorOptions } from '../options/watch.ts';

function rule(expected: string, accepts: Rule['accepts'], ...aliases: string[]): Rule {
  return { accepts, problem: `must be ${expected}`, aliases };
}

const text = (...aliases: string[]) => rule('a string', (value) => typeof value === 'string', ...aliases);
const number = (...aliases: string[]) => rule('a number', (value) => typeof value === 'number', ...aliases);
/** JSON has null for any other number, which a node takes for an omitted field. */
const finite = (...aliases: string[]) => rule('a number', Number.isFinite, ...aliases);
const flag = (...aliases: string[]) => rule('true or false', (value) => typeof value === 'boolean', ...aliases);
const list = (...aliases: string[]) => rule('an array', Array.isArray, ...aliases);
const bytes = (...aliases: string[]) => rule('a string or a Uint8Array', isBytes, ...aliases);
const oneOf = (values: readonly unknown[], ...aliases: string[]) =>
  rule(`"${values.join('" or "')}"`, (value) => values.includes(value), ...aliases);
const matching = (pattern: RegExp, expected: string, ...aliases: string[]) =>
  rule(expected, (value) => typeof value === 'string' && pattern.test(value), ...aliases);
const required = (base: Rule): Rule => ({ ...base, required: true });
const hinted = (base: Rule, own: Hints): Rule => ({ ...base, ...own });

/** A condition. If it is undefined, a write is less guarded than it looks, unless `isGuarded` says otherwise. */
function guard(base: Rule, advice: string, isGuarded?: (options: Readonly<Record<string, unknown>>) => boolean): Rule {
  return { ...base, ifUndefined: (options) => (isGuarded?.(options) === true ? undefined : advice) };
}

/** Rejects an option under any of its names. `false` requests nothing, so it is accepted. */
function unsupported({ aliases = [], lookalikes = [] }: Rule, advice: string): Rule {
  const names = [...aliases, ...lookalikes.flatMap((lookalike) => lookalike.names)];
  return {
    ...rule('', (value) => value === false, ...names),
    problem: `is not supported: ${advice}`,
    unsupported: true,
  };
}

/** Rejects an option that belongs in another argument, and keeps its hints. */
function misplaced(base: Rule, advice: string): Rule {
  return { ...base, accepts: (value) => value === false, problem: `is not supported: ${advice}`, unsupported: true };
}

export function isBytes(value: unknown): value is string | Uint8Array {
  return typeof value === 'string' || isUint8Array(value);
}

const timeoutMs = hinted(
  rule(
    `a number from 1 to ${clientLimits.timeoutMsMax}`,
    (value) => typeof value === 'number' && value >= 1 && value <= clientLimits.timeoutMsMax,
    ...['timeout', 'deadline', 'requestTimeout', 'commandTimeout', 'maxTimeMS'],
  ),
  hints.milliseconds,
);
/** Null passes, as in `fetch`. Tested by shape, because test runners and polyfills have their own class. */
const signal = rule(
  'an AbortSignal',
  (value) => value === null || (typeof value === 'object' && 'aborted' in value && 'addEventListener' in value),
  'abortSignal',
);
const ttl = hinted(
  rule(
    'a number of seconds or a duration such as "60s"',
    (value) => typeof value === 'number' || typeof value === 'string',
    ...['EX', 'expire', 'expiresIn', 'expireIn', 'expirationTtl', 'ttlSeconds', 'timeToLive', 'maxAge', 'lifetime'],
  ),
  hints.ttl,
);
export function isLeaseId(value: unknown): value is string {
  return typeof value === 'string' && /^[!-~]+$/.test(value);
}
const lease = hinted(
  rule(
    'a lease from store.lease(), or its id',
    (value) => isLeaseId(isRecord(value) ? value.id : value),
    ...['leaseId', 'session', 'ephemeral'],
  ),
  hints.lease,
);
const noLease = unsupported(lease, 'only a put can attach a key to a lease');
const etag = (...aliases: string[]) =>
  rule('an ETag, or null for an absent key', (value) => value === null || typeof value === 'string', ...aliases);
const ifMatch = hinted(etag('etag', 'cas', 'revision', 'version', 'prevIndex'), hints.ifMatch);
const ifNoneMatch = hinted(text('NX', 'ifNotExists', 'ifAbsent', 'onlyIfNew', 'createOnly'), hints.ifNoneMatch);
const idempotencyKey = matching(
  /^[\x21-\x7e]{1,128}$/,
  '1 to 128 visible ASCII characters, without spaces',
  'idempotencyToken',
);
const dryRun = flag('dry', 'preview', 'simulate', 'whatIf', 'validateOnly', 'noop');
const by = hinted(
  rule(
    'a number or a bigint',
    (value) => typeof value === 'number' || typeof value === 'bigint',
    ...['amount', 'delta', 'step', 'increment', 'incrBy', 'value'],
  ),
  hints.by,
);
const prefix = hinted(bytes('match', 'pattern', 'startsWith', 'keyPrefix', 'withPrefix'), hints.prefix);
const key = required(bytes());

const forAbsentKey = 'To require an absent key, pass null, as in entry?.etag ?? null.';
const call = { timeoutMs, signal } satisfies Rules<Options.CallOptions>;
const change = { ...call, dryRun: unsupported(dryRun, 'this call always takes effect') };
const write = { ...change, idempotencyKey };
const conditions = {
  ifMatch: guard(ifMatch, forAbsentKey, (options) => options['ifNoneMatch'] !== undefined),
  ifNoneMatch,
} satisfies Rules<Options.Conditions>;
const stored = {
  ttl,
  keepTtl: flag('preserveTtl', 'preserveExpiry'),
  lease,
  keepLease: flag('preserveLease', 'ignoreLease'),
  contentType: text('mimeType'),
};
const counted = { by, ttl, lease: noLease, keepLease: stored.keepLease };
const read = {
  ...call,
  consistency: hinted(oneOf(['linearizable', 'stale']), hints.consistency),
  maxStalenessMs: hinted(number('maxStale', 'maxStalenessSeconds'), hints.staleness),
  fallback: oneOf(['stale']),
} satisfies Rules<Options.GetOptions>;
const listed = {
  prefix,
  delimiter: bytes('separator'),
  start: hinted(bytes('gte', 'startKey', 'min'), hints.start),
  end: hinted(bytes('lt', 'before', 'rangeEnd'), hints.end),
  after: hinted(bytes('startAfter'), hints.after),
  limit: hinted(number('count', 'take', 'maxKeys'), hints.limit),
  reverse: hinted(flag('reversed', 'desc', 'descending', 'order', 'sortOrder'), hints.reverse),
  keysOnly: hinted(flag('onlyKeys'), hints.keysOnly),
  metadata: flag(),
  // `stale` comes from an options object that is shared with a get. A linearizable scan satisfies it.
  consistency: hinted(
    rule('"linearizable" or "snapshot"', (value) => value === 'snapshot' || read.consistency.accepts(value)),
    hints.snapshot,
  ),
};
const pageSize = number('batchSize');
const watched = { ...call, prefix, key: bytes() } satisfies Rules<WatchCursorOptions>;

const waiting = {
  timeoutMs: hinted(
    rule(
      'a number of milliseconds, 0 or more',
      (value) => typeof value === 'number' && value >= 0,
      ...['timeout', 'wait', 'waitMs', 'maxWait', 'acquireTimeout', 'deadline'],
    ),
    hints.wait,
  ),
  signal,
} satisfies Rules<Leases.WaitOptions>;
const lockTtl = { ttl, lease: unsupported(lease, 'each lock has a lease of its own, so pass ttl') };
const held = { ...lockTtl, value: text(), shared: unsupported(flag('mode', 'readOnly'), 'locks are exclusive') };

function noConditions(advice: string): Rules<Options.Conditions> {
  return { ifMatch: unsupported(ifMatch, advice), ifNoneMatch: unsupported(ifNoneMatch, advice) };
}

/** The compiler checks that `rules` covers `Type`. Further rules are for unsupported options. */
function optionsOf<Type>(method: string, rules: Rules<Type> & Readonly<Record<string, Rule>>): OptionChecker {
  return new OptionChecker(`the options of ${method}`, rules);
}

/** A longer timer would fire at once. */
const timerMsMax = 2 ** 31 - 1;

const connection = {
  timeoutMs,
  connectionsPerNode: hinted(
    rule(
      'a positive integer',
      (value) => Number.isInteger(value) && (value as number) >= 1,
      ...['maxSockets', 'maxConnections', 'poolSize'],
    ),
    hints.connections,
  ),
  failFast: flag(),
  discovery: flag(),
  autoBatch: flag(),
  tls: hinted(
    rule('an object: { ca } for a private CA, or {}', isRecord, 'ssl', 'https', 'secure', 'credentials'),
    hints.tls,
  ),
  token: hinted(text('auth', 'authToken', 'accessToken', 'bearerToken', 'apiKey', 'password'), hints.token),
  allowTokenOverHttp: flag(),
  clusterId: matching(/^[0-9a-f]{32}$/, '32 hexadecimal digits, as returned by status()'),
  namespace: unsupported(text('keyPrefix'), 'call namespace(prefix) on the store'),
};

export const optionCheckers = {
  connect: optionsOf<Options.ConnectOptions>('connect', connection),
  open: optionsOf<Options.ConnectOptions>('open', { ...connection, temporary: flag(), shared: flag() }),
  get: optionsOf<Options.GetOptions>('get', read),
  getJson: optionsOf<Options.GetOptions>('getJson', read),
  has: optionsOf<Options.GetOptions>('has', read),
  getMany: optionsOf<Options.GetManyOptions>('getMany', { ...read, atomic: flag('snapshot') }),
  transaction: optionsOf<Options.CallOptions>('transaction', {
    ...change,
    idempotencyKey: unsupported(idempotencyKey, 'each attempt is a different write'),
  }),
  txSet: optionsOf<Options.TxSetOptions>('tx.set', { ...stored, ...noConditions('read the key with tx.get') }),
  txIncrement: optionsOf<Options.TxIncrementOptions>('tx.increment', {
    ...counted,
    ...noConditions('read the key with tx.get'),
  }),
  set: optionsOf<Options.SetOptions>('set', { ...stored, ...conditions, ...write }),
  setJson: optionsOf<Options.SetOptions>('setJson', { ...stored, ...conditions, ...write }),
  delete: optionsOf<Options.WriteOptions>('delete', {
    ...conditions,
    ...write,
    // Any other value comes from an options object that is shared with a scan.
    prefix: { ...unsupported(text('recursive', 'recurse'), 'call deletePrefix'), accepts: (value) => value !== true },
  }),
  increment: optionsOf<Options.IncrementOptions>('increment', { ...counted, ...conditions, ...write }),
  touch: optionsOf<Options.WriteOptions>('touch', { ...conditions, ...write }),
  update: optionsOf<Options.UpdateOptions>('update', {
    ...stored,
    ...change,
    ...noConditions('test the entry in the function'),
    idempotencyKey: unsupported(idempotencyKey, 'each attempt is a different write'),
  }),
  deletePrefix: optionsOf<Options.CallOptions>('deletePrefix', {
    ...change,
    ...noConditions('every key with the prefix is deleted'),
    limit: unsupported(number('start', 'end'), 'every key with the prefix is deleted'),
  }),
  clear: optionsOf<Options.CallOptions>('clear', {
    ...change,
    ...noConditions('every key of the namespace is deleted'),
    prefix: unsupported(prefix, 'call deletePrefix'),
    limit: unsupported(number('start', 'end', 'gt', 'gte', 'lt', 'lte'), 'every key of the namespace is deleted'),
  }),
  batch: optionsOf<Options.BatchOptions>('batch', {
    ...write,
    ...noConditions('set it on an operation'),
    lease: unsupported(lease, 'set it on each put'),
    atomic: unsupported(flag('transaction'), 'call txn'),
  }),
  txn: optionsOf<Options.BatchOptions>('txn', {
    ...write,
    ...noConditions('use compare'),
    lease: unsupported(lease, 'set it on each put'),
  }),
  scan: optionsOf<Options.FolderScanOptions & { keysOnly: boolean }>('scan', { ...listed, pageSize, ...call }),
  page: optionsOf<Options.PageOptions>('page', {
    ...listed,
    after: bytes('startAfter'),
    limit: number('count', 'take', 'maxKeys', 'pageSize', 'perPage', 'size', 'first'),
    cursor: hinted(
      rule('a string', (value) => value === null || typeof value === 'string', 'pageToken', 'continuationToken'),
      hints.cursor,
    ),
    marks: flag(),
    ...call,
  }),
  txScan: optionsOf<Options.TxScanOptions>('tx.scan', {
    ...listed,
    pageSize,
    consistency: unsupported(text('snapshot'), 'the commit checks that all reads show one moment'),
    timeoutMs: misplaced(timeoutMs, 'pass it to transaction()'),
    signal: misplaced(signal, 'pass it to transaction()'),
  }),
  count: optionsOf<Options.CountOptions>('count', {
    prefix,
    start: listed.start,
    end: listed.end,
    after: listed.after,
    reverse: listed.reverse,
    consistency: {
      ...unsupported(text('snapshot'), 'a count is not a snapshot, so count the entries of tx.scan'),
      accepts: read.consistency.accepts,
    },
    limit: unsupported(number('take', 'maxKeys'), 'every key in the range is counted'),
    delimiter: unsupported(bytes('separator'), 'every key in the range is counted, so scan to count folders'),
    ...call,
  }),
  watch: optionsOf<InitialWatchOptions>('watch', {
    ...watched,
    from: hinted(
      text('cursor', 'since', 'after', 'resumeAfter', 'revision', 'startRevision', 'fromRevision'),
      hints.from,
    ),
    initial: flag('sendInitialEvents', 'includeInitial', 'initialState', 'snapshot', 'existing'),
    bookmarks: flag('progressNotify'),
  }),
  mirror: optionsOf<MirrorOptions>('mirror', {
    ...call,
    onChange: unsupported(flag('onError'), 'call on("change", listener) or on("error", listener) on the mirror'),
  }),
  watchCursor: optionsOf<WatchCursorOptions>('watchCursor', watched),
  lease: optionsOf<Leases.LeaseOptions>('lease', { ttl, near: bytes(), ...change }),
  keepAlive: optionsOf<Options.CallOptions>('keepAlive', change),
  resume: optionsOf<Options.CallOptions>('resume', change),
  getLease: optionsOf<Leases.GetLeaseOptions>('leases.get', { keys: flag('withKeys'), ...call }),
  listLeases: optionsOf<Options.CallOptions>('leases.list', call),
  revokeLease: optionsOf<Options.CallOptions>('revoke', change),
  revokeAllLeases: optionsOf<Options.CallOptions>('leases.revokeAll', change),
  lock: optionsOf<Leases.LockOptions>('lock', { ...held, ...waiting }),
  tryLock: optionsOf<Leases.TryLockOptions>('tryLock', { ...held, ...call }),
  release: optionsOf<Options.CallOptions>('release', change),
  fencedSet: optionsOf<Leases.FencedSetOptions>('lock.set', { ...stored, ...write, ...noConditions('call lock.txn') }),
  getLock: optionsOf<Options.CallOptions>('locks.get', call),
  listLocks: optionsOf<Leases.ListLocksOptions>('locks.list', { prefix: text(), ...call }),
  election: optionsOf<Leases.ElectionOptions>('election', lockTtl),
  campaign: optionsOf<Leases.WaitOptions>('campaign', { ...waiting, ttl: misplaced(ttl, 'pass it to election()') }),
  resign: optionsOf<Options.CallOptions>('resign', change),
  observe: optionsOf<Options.CallOptions>('observe', call),
  close: optionsOf<Options.CloseOptions>('close', {
    drainMs: rule(
      `a number from 0 to ${timerMsMax}`,
      (value) => typeof value === 'number' && value >= 0 && value <= timerMsMax,
    ),
  }),
  status: optionsOf<Options.CallOptions>('status', call),
  backup: optionsOf<Options.BackupOptions>('backup', {
    credentials: flag('includeCredentials', 'auth'),
    maxPauseMs: hinted(number('maxPause', 'pause'), hints.milliseconds),
    since: text(),
    holdMs: hinted(number(), hints.milliseconds),
    stored: flag(),
    confirm: flag(),
    prefix: unsupported(prefix, 'a backup has all keys'),
    ...call,
  }),
  confirmBackup: optionsOf<Options.CallOptions>('confirmBackup', change),
  addNode: optionsOf<ChangeOptions>('addNode', { dryRun, ...call }),
  removeNode: optionsOf<ChangeOptions>('removeNode', { dryRun, ...call }),
  cancelDrain: optionsOf<ChangeOptions>('cancelDrain', { dryRun, ...call }),
  prepareStop: optionsOf<ChangeOptions>('prepareStop', { dryRun, ...call }),
  readmitNode: optionsOf<ChangeOptions>('readmitNode', { dryRun, ...call }),
  revokeCertificate: optionsOf<RevokeCertificateOptions>('revokeCertificate', { force: flag(), dryRun, ...call }),
  certificates: optionsOf<Options.CallOptions>('certificates', call),
  rebalance: optionsOf<ChangeOptions>('rebalance', { dryRun, ...call }),
  setReplicas: optionsOf<ChangeOptions>('setReplicas', { dryRun, ...call }),
  splitPartition: optionsOf<ChangeOptions>('splitPartition', { dryRun, ...call }),
  setPartitions: optionsOf<ChangeOptions>('setPartitions', { dryRun, ...call }),
  cancelSplits: optionsOf<CancelSplitsOptions>('cancelSplits', {
    partition: number('id', 'partitionId', 'parent', 'child', 'split'),
    dryRun,
    ...call,
  }),
  partitioning: optionsOf<Options.CallOptions>('partitioning', call),
  moveLeader: optionsOf<Options.CallOptions>('moveLeader', change),
  locate: optionsOf<Options.CallOptions>('locate', call),
  operations: optionsOf<Options.CallOptions>('operations', call),
  waiting: optionsOf<Options.CallOptions>('waiting', call),
  stats: optionsOf<Options.CallOptions>('stats', call),
  history: optionsOf<HistoryOptions>('history', {
    last: rule('a number of seconds or a duration such as "5m"', ttl.accepts, 'span', 'duration'),
    ...call,
  }),
  events: optionsOf<EventsOptions>('events', { limit: number('count', 'take'), ...call }),
  top: optionsOf<TopOptions>('top', {
    last: rule('a number of seconds or a duration such as "30s"', ttl.accepts, 'span', 'duration'),
    limit: number('count', 'take'),
    sort: oneOf(topSorts, 'sortBy', 'orderBy'),
    prefix: bytes(),
    caller: text(),
    ...call,
  }),
  sizes: optionsOf<SizesOptions>('sizes', {
    prefix: bytes(),
    delimiter: bytes('separator'),
    limit: number('count', 'take'),
    onProgress: rule('a function', (value) => typeof value === 'function'),
    ...call,
  }),
  changes: optionsOf<KeyChangesOptions>('changes', {
    key: bytes(),
    prefix: bytes(),
    limit: number('count', 'take'),
    until: rule('a valid Date', (value) => isDate(value) && value.getTime() >= 0),
    revision: number(),
    ...call,
  }),
  restore: optionsOf<Options.RestoreOptions>('restore', {
    generation: number('incarnation'),
    credentials: flag('includeCredentials', 'auth'),
    credentialsOnly: flag(),
    ...change,
  }),
  abortRestore: optionsOf<Options.CallOptions>('abortRestore', change),
  upgradeStatus: optionsOf<Options.CallOptions>('upgradeStatus', call),
  finalizeUpgrade: optionsOf<Options.CallOptions>('finalizeUpgrade', change),
  putRole: optionsOf<Options.CallOptions>('putRole', change),
  getRole: optionsOf<Options.CallOptions>('getRole', call),
  listRoles: optionsOf<Options.CallOptions>('listRoles', call),
  deleteRole: optionsOf<Options.CallOptions>('deleteRole', change),
  createToken: optionsOf<Options.CallOptions>('createToken', {
    ...change,
    ttl: misplaced(ttl, 'pass it in the first argument'),
  }),
  getToken: optionsOf<Options.CallOptions>('getToken', call),
  listTokens: optionsOf<Options.CallOptions>('listTokens', call),
  limitToken: optionsOf<Options.CallOptions>('limitToken', change),
  revokeToken: optionsOf<RevokeOptions>('revokeToken', { force: flag(), ...change }),
  rotateToken: optionsOf<RotateOptions>('rotateToken', {
    ttl,
    overlap: rule(
      'a number of seconds or a duration such as "10m"',
      (value) => typeof value === 'number' || typeof value === 'string',
      'grace',
      'gracePeriod',
    ),
    ...change,
  }),
  whoami: optionsOf<Options.CallOptions>('whoami', call),
  enable: optionsOf<EnableAuthOptions>('enable', { insecure: flag(), ...change }),
};

function operationsOf(method: string, conditionRules: Rules<Options.Conditions>): ReadonlyMap<unknown, OptionChecker> {
  const op = text();
  const tables: Record<Options.BatchOperation['op'], Record<string, Rule>> = {
    get: { op, key },
    put: { op, key, value: required(bytes()), ...stored, ...conditionRules },
    delete: { op, key, ...conditionRules },
    increment: { op, key, ...counted, ...conditionRules },
    touch: { op, key, ttl: required(ttl), lease: noLease, ...conditionRules },
  };
  return new Map(
    Object.entries(tables).map(([name, rules]) => [name, new OptionChecker(`a ${method} operation "${name}"`, rules)]),
  );
}

const operationCheckers = {
  batch: operationsOf('batch', conditions),
  txn: operationsOf('txn', noConditions('use compare')),
};

export function checkOperation(method: keyof typeof operationCheckers, operation: unknown): void {
  const checkers = operationCheckers[method];
  const op = isRecord(operation) ? operation.op : undefined;
  const checker = checkers.get(op);
  if (checker !== undefined) return checker.check(operation);
  const given = typeof op === 'string' ? `, not ${JSON.stringify(op)}` : '';
  throw invalidArgument(`Each ${method} operation needs an op: one of ${[...checkers.keys()].join(', ')}${given}.`);
}

const secondArgument = (base: Rule) => misplaced(base, 'pass it in the second argument');
/** Only beside `exists: true` does an undefined test go unnoticed. Alone, it is refused. */
const compared = (base: Rule) =>
  guard(
    base,
    'The comparison holds for any version of the key.',
    ({ exists, etag, revision, value }) => exists !== true || (etag ?? revision ?? value) !== undefined,
  );

export const partCheckers = {
  transaction: new OptionChecker('the transaction', {
    compare: guard(list('if', 'when', 'check', 'checks', 'condition', 'conditions', 'comparisons'), 'Pass an array.'),
    ranges: list('marks', 'mark'),
    then: list('success', 'ops', 'operations'),
    else: list('failure', 'otherwise'),
    timeoutMs: secondArgument(timeoutMs),
    signal: secondArgument(signal),
    idempotencyKey: secondArgument(idempotencyKey),
    dryRun: change.dryRun,
    ...noConditions('use compare'),
  } satisfies Rules<Options.Transaction> & Record<string, Rule>),
  comparison: new OptionChecker('a comparison', {
    key,
    exists: hinted(flag(), hints.exists),
    etag: compared(hinted(etag('ifMatch', 'version', 'versionstamp'), hints.etag)),
    revision: compared(finite('modRevision', 'rev')),
    value: compared(bytes('equals')),
    op: unsupported(text('operator', 'result', 'target', 'not'), 'a comparison tests only for equality'),
  } satisfies Rules<Options.Comparison> & Record<string, Rule>),
  node: new OptionChecker('the node to add', {
    nodeId: required(text('id', 'name')),
    http: required(text('url')),
    peer: required(text()),
    labels: rule('an object', isRecord),
    weight: finite(),
    dryRun: secondArgument(dryRun),
  } satisfies Rules<NewNode> & Record<string, Rule>),
  grants: new OptionChecker('the grants', {
    read: hinted(list('readOnly', 'prefix', 'prefixes'), hints.read),
    write: hinted(list(), hints.write),
    rate: finite('rateLimit', 'rps', 'qps'),
    // Ignored, so that a role from `getRole` can be passed back.
    name: text(),
    builtIn: flag(),
  } satisfies Rules<Role>),
  token: new OptionChecker('the token to create', {
    name: required(text()),
    roles: required(hinted(list('scopes', 'policies'), hints.roles)),
    ttl,
    dryRun: change.dryRun,
  } satisfies Rules<NewToken> & Record<string, Rule>),
};

/** Merges the forms `call(options)` and `call(prefix, options)`, and returns a checked copy. */
export function withPrefix<Type extends object>(
  checker: OptionChecker,
  first: Options.Key | Type,
  second?: Type,
): Type {
  return merged(checker, isBytes(first) ? 'prefix' : undefined, first, second) as Type;
}

/** The same for `increment(key, options)` and `increment(key, by, options)`. */
export function withAmount(
  first: unknown,
  second: unknown,
  checker = optionCheckers.increment,
): Options.IncrementOptions {
  return merged(checker, typeof first === 'object' ? undefined : 'by', first, second);
}

/** `name` is the option that `first` stands for, or undefined if `first` holds the options. */
function merged(checker: OptionChecker, name: string | undefined, first: unknown, second: unknown): object {
  if (name === undefined) {
    const options = checker.copyOf(first as object);
    if (second === undefined) return options;
    throw invalidArgument('Pass all options in one object.');
  }
  if (second !== undefined) checker.check(second);
  if (isRecord(second) && second[name] !== undefined) {
    throw invalidArgument(`Pass ${name} either as an argument or as an option, not both.`);
  }
  return checker.copyOf({ ...(second as object | undefined), [name]: first });
}
