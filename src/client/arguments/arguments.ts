/** What each call accepts. To add an option, add it to its type and add one line to its table here. */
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
import { checkSeconds } from './seconds.ts';
import type { InitialWatchOptions, MirrorOptions, WatchCursorOptions } from '../options/watch.ts';

function rule(expected: string, accepts: Rule['accepts']): Rule {
  return { accepts, problem: `must be ${expected}` };
}

const text = rule('a string', (value) => typeof value === 'string');
/** For a saved position, which JSON and `URLSearchParams` give as null if there is none. */
const textOrNull = rule('a string', (value) => value === null || typeof value === 'string');
const number = rule('a number', (value) => typeof value === 'number');
/** JSON has null for any other number, which a node takes for an omitted field. */
const finite = rule('a number', Number.isFinite);
const flag = rule('true or false', (value) => typeof value === 'boolean');
const list = rule('an array', Array.isArray);
const bytes = rule('a string or a Uint8Array', isBytes);
const oneOf = (values: readonly unknown[]): Rule =>
  rule(`"${values.join('" or "')}"`, (value) => values.includes(value));
const matching = (pattern: RegExp, expected: string): Rule =>
  rule(expected, (value) => typeof value === 'string' && pattern.test(value));
const duration = (example: string): Rule =>
  rule(
    `a number of seconds or a duration such as "${example}"`,
    (value) => typeof value === 'number' || typeof value === 'string',
  );
const required = (base: Rule): Rule => ({ ...base, required: true });
const hinted = (base: Rule, own: Hints): Rule => ({ ...base, ...own });

/**
 * An option without which the call would do more than it seems to, such as a condition or a prefix. It is refused if it
 * is present but undefined, unless `isHarmless` says that the other options make up for it.
 */
function defined(
  base: Rule,
  advice: string,
  isHarmless?: (options: Readonly<Record<string, unknown>>) => boolean,
): Rule {
  return { ...base, ifUndefined: (options) => (isHarmless?.(options) === true ? undefined : advice) };
}

/** An option that the call lacks, with advice. `false` requests nothing, so it is accepted. */
function unsupported(advice: string): Rule {
  return { accepts: (value) => value === false, problem: `is not supported: ${advice}`, unsupported: true };
}

export function isBytes(value: unknown): value is string | Uint8Array {
  return typeof value === 'string' || isUint8Array(value);
}

const timeoutMs = hinted(
  rule(
    `a number from 1 to ${clientLimits.timeoutMsMax}`,
    (value) => typeof value === 'number' && value >= 1 && value <= clientLimits.timeoutMsMax,
  ),
  hints.milliseconds,
);
/** Null passes, as in `fetch`. Tested by shape, because test runners and polyfills have their own class. */
const signal = rule(
  'an AbortSignal',
  (value) => value === null || (typeof value === 'object' && 'aborted' in value && 'addEventListener' in value),
);
const ttl = hinted(duration('60s'), hints.ttl);
export function isLeaseId(value: unknown): value is string {
  return typeof value === 'string' && /^[!-~]+$/.test(value);
}
const lease = defined(
  rule('a lease from store.lease(), or its id', (value) => isLeaseId(isRecord(value) ? value.id : value)),
  'The key would outlive the lease. Pass the result of await store.lease(), or omit lease.',
);
const noLease = unsupported('only a put can attach a key to a lease');
const etag = rule('an ETag, or null for an absent key', (value) => value === null || typeof value === 'string');
const idempotencyKey = matching(/^[\x21-\x7e]{1,128}$/, '1 to 128 visible ASCII characters, without spaces');
const dryRun = flag;
const by = defined(
  rule('a number or a bigint', (value) => typeof value === 'number' || typeof value === 'bigint'),
  'Pass the amount to add. To add 1, omit it.',
);
const forAllKeys = 'That would select all keys. If you mean that, omit it or pass the prefix "".';
const prefix = defined(bytes, forAllKeys);
const key = required(bytes);

const call = { timeoutMs, signal } satisfies Rules<Options.CallOptions>;
const change = { ...call, dryRun: unsupported('this call always takes effect') };
const write = { ...change, idempotencyKey };
const conditions = {
  ifMatch: defined(
    hinted(etag, hints.ifMatch),
    'The write would be unconditional. To require an absent key, pass null, as in entry?.etag ?? null. For no condition, omit ifMatch.',
    ({ ifNoneMatch }) => ifNoneMatch !== undefined,
  ),
  ifNoneMatch: defined(
    hinted(text, hints.ifNoneMatch),
    'The write would be unconditional. Pass "*" to require an absent key, or omit ifNoneMatch.',
    ({ ifMatch }) => ifMatch !== undefined,
  ),
} satisfies Rules<Options.Conditions>;
const stored = {
  ttl,
  keepTtl: flag,
  lease,
  keepLease: flag,
  contentType: text,
};
const counted = { by, ttl, lease: noLease, keepLease: stored.keepLease };
const read = {
  ...call,
  consistency: oneOf(['linearizable', 'stale']),
  maxStalenessMs: hinted(number, hints.staleness),
  fallback: oneOf(['stale']),
} satisfies Rules<Options.GetOptions>;
/** A program that pages through a prefix has no position yet for its first page, so it may begin at an undefined bound. */
const bound = (isReverseBeginning: boolean): Rule =>
  defined(
    bytes,
    'The range would be open at that side. If you mean that, omit the bound.',
    (options) => options['prefix'] !== undefined && (options['reverse'] === true) === isReverseBeginning,
  );
const listed = {
  prefix,
  delimiter: bytes,
  start: hinted(bound(false), hints.start),
  end: hinted(bound(true), hints.end),
  after: bytes,
  limit: number,
  reverse: flag,
  keysOnly: flag,
  metadata: flag,
  // `stale` comes from an options object that is shared with a get. A linearizable scan satisfies it.
  consistency: rule(
    '"linearizable", "snapshot" or "latest"',
    (value) => value === 'snapshot' || value === 'latest' || read.consistency.accepts(value),
  ),
};
const pageSize = number;
const keyOrPrefix = {
  prefix: defined(bytes, forAllKeys, (options) => options['key'] !== undefined),
  key: defined(bytes, forAllKeys, (options) => options['prefix'] !== undefined),
};
const watched = { ...call, ...keyOrPrefix, transactions: flag } satisfies Rules<WatchCursorOptions>;

const waiting = {
  timeoutMs: hinted(
    rule('a number of milliseconds, 0 or more', (value) => typeof value === 'number' && value >= 0),
    hints.milliseconds,
  ),
  signal,
} satisfies Rules<Leases.WaitOptions>;
const leaseTtl: Rule = {
  ...ttl,
  accepts(value) {
    checkSeconds('ttl', value);
    return ttl.accepts(value);
  },
};
const lockTtl = { ttl: leaseTtl, lease: unsupported('each lock has a lease of its own, so pass ttl') };
const held = { ...lockTtl, value: text, shared: unsupported('locks are exclusive') };

function noConditions(advice: string): Rules<Options.Conditions> {
  const condition = defined(unsupported(advice), `It is not supported either: ${advice}.`);
  return { ifMatch: condition, ifNoneMatch: condition };
}

/** The compiler checks that `rules` covers `Type`. Further rules are for unsupported options. */
function optionsOf<Type>(method: string, rules: Rules<Type> & Readonly<Record<string, Rule>>): OptionChecker {
  return new OptionChecker(`the options of ${method}`, rules);
}

/** A longer timer would fire at once. */
const timerMsMax = 2 ** 31 - 1;

const connection = {
  timeoutMs,
  connectionsPerNode: rule('a positive integer', (value) => Number.isInteger(value) && (value as number) >= 1),
  failFast: flag,
  discovery: flag,
  autoBatch: flag,
  tls: rule('an object: { ca } for a private CA, or {}', isRecord),
  token: text,
  allowTokenOverHttp: flag,
  clusterId: matching(/^[0-9a-f]{32}$/, '32 hexadecimal digits, as returned by status()'),
  namespace: unsupported('call namespace(prefix) on the store'),
};

export const optionCheckers = {
  connect: optionsOf<Options.ConnectOptions>('connect', connection),
  open: optionsOf<Pick<Options.ConnectOptions, 'timeoutMs' | 'autoBatch' | 'token'>>('open', {
    timeoutMs,
    autoBatch: flag,
    token: text,
    namespace: connection.namespace,
    temporary: flag,
    shared: flag,
  }),
  get: optionsOf<Options.GetOptions>('get', read),
  getJson: optionsOf<Options.GetOptions>('getJson', read),
  has: optionsOf<Options.GetOptions>('has', read),
  getMany: optionsOf<Options.GetManyOptions>('getMany', { ...read, atomic: flag }),
  transaction: optionsOf<Options.CallOptions>('transaction', {
    ...change,
    idempotencyKey: unsupported('each attempt is a different write'),
  }),
  txGet: optionsOf<object>('tx.get', {}),
  // Every transaction reads at one moment, so a function that takes either a store or `tx` may ask for that.
  txGetMany: optionsOf<object>('tx.getMany', { atomic: flag }),
  txDelete: optionsOf<object>('tx.delete', noConditions('read the key with tx.get')),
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
    prefix: unsupported('call deletePrefix'),
  }),
  increment: optionsOf<Options.IncrementOptions>('increment', { ...counted, ...conditions, ...write }),
  touch: optionsOf<Options.WriteOptions>('touch', { ...conditions, ...write }),
  update: optionsOf<Options.UpdateOptions>('update', {
    ...stored,
    ...change,
    ...noConditions('test the entry in the function'),
    idempotencyKey: unsupported('each attempt is a different write'),
  }),
  deletePrefix: optionsOf<Options.CallOptions>('deletePrefix', {
    ...change,
    ...noConditions('every key with the prefix is deleted'),
    limit: unsupported('every key with the prefix is deleted'),
  }),
  clear: optionsOf<Options.CallOptions>('clear', {
    ...change,
    ...noConditions('every key of the namespace is deleted'),
    prefix: unsupported('call deletePrefix'),
    limit: unsupported('every key of the namespace is deleted'),
  }),
  batch: optionsOf<Options.BatchOptions>('batch', {
    ...write,
    ...noConditions('set it on an operation'),
    lease: unsupported('set it on each put'),
    atomic: unsupported('call txn'),
  }),
  txn: optionsOf<Options.BatchOptions>('txn', {
    ...write,
    ...noConditions('use compare'),
    lease: unsupported('set it on each put'),
  }),
  scan: optionsOf<Options.FolderScanOptions & { keysOnly: boolean }>('scan', { ...listed, pageSize, ...call }),
  page: optionsOf<Options.PageOptions>('page', {
    ...listed,
    cursor: textOrNull,
    marks: flag,
    ...call,
  }),
  snapshot: optionsOf<Options.SnapshotOptions>('snapshot', {
    id: textOrNull,
    ...call,
  }),
  snapshotGet: optionsOf<Options.CallOptions>('snapshot.get', call),
  txScan: optionsOf<Options.TxScanOptions>('tx.scan', {
    ...listed,
    pageSize,
    consistency: unsupported('the commit checks that all reads show one moment'),
    timeoutMs: unsupported('pass it to transaction()'),
    signal: unsupported('pass it to transaction()'),
  }),
  count: optionsOf<Options.CountOptions>('count', {
    prefix,
    start: listed.start,
    end: listed.end,
    after: listed.after,
    reverse: listed.reverse,
    consistency: listed.consistency,
    limit: unsupported('every key in the range is counted'),
    delimiter: unsupported('every key in the range is counted, so scan to count folders'),
    ...call,
  }),
  watch: optionsOf<InitialWatchOptions & WatchCursorOptions>('watch', {
    ...watched,
    from: textOrNull,
    initial: flag,
    bookmarks: flag,
  }),
  mirror: optionsOf<MirrorOptions>('mirror', {
    ...call,
    onChange: unsupported('call on("change", listener) or on("error", listener) on the mirror'),
  }),
  sync: optionsOf<Options.CallOptions>('sync', call),
  watchCursor: optionsOf<WatchCursorOptions>('watchCursor', watched),
  lease: optionsOf<Leases.LeaseOptions>('lease', { ttl: leaseTtl, near: bytes, ...change }),
  keepAlive: optionsOf<Options.CallOptions>('keepAlive', change),
  resume: optionsOf<Options.CallOptions>('resume', change),
  getLease: optionsOf<Leases.GetLeaseOptions>('leases.get', { keys: flag, ...call }),
  listLeases: optionsOf<Options.CallOptions>('leases.list', call),
  revokeLease: optionsOf<Options.CallOptions>('revoke', change),
  revokeAllLeases: optionsOf<Options.CallOptions>('leases.revokeAll', change),
  lock: optionsOf<Leases.LockOptions>('lock', { ...held, ...waiting }),
  tryLock: optionsOf<Leases.TryLockOptions>('tryLock', { ...held, ...call }),
  release: optionsOf<Options.CallOptions>('release', change),
  fencedSet: optionsOf<Leases.FencedSetOptions>('lock.set', { ...stored, ...write, ...noConditions('call lock.txn') }),
  getLock: optionsOf<Options.CallOptions>('locks.get', call),
  listLocks: optionsOf<Leases.ListLocksOptions>('locks.list', { prefix: defined(text, forAllKeys), ...call }),
  election: optionsOf<Leases.ElectionOptions>('election', lockTtl),
  campaign: optionsOf<Leases.WaitOptions>('campaign', { ...waiting, ttl: unsupported('pass it to election()') }),
  resign: optionsOf<Options.CallOptions>('resign', change),
  observe: optionsOf<Options.CallOptions>('observe', call),
  namespace: optionsOf<Options.NamespaceOptions>('namespace', { overlapping: flag }),
  close: optionsOf<Options.CloseOptions>('close', {
    drainMs: rule(
      `a number from 0 to ${timerMsMax}`,
      (value) => typeof value === 'number' && value >= 0 && value <= timerMsMax,
    ),
  }),
  status: optionsOf<Options.CallOptions>('status', call),
  backup: optionsOf<Options.BackupOptions>('backup', {
    credentials: flag,
    maxPauseMs: hinted(number, hints.milliseconds),
    since: text,
    holdMs: hinted(number, hints.milliseconds),
    stored: flag,
    confirm: flag,
    prefix: unsupported('a backup has all keys'),
    ...call,
  }),
  confirmBackup: optionsOf<Options.CallOptions>('confirmBackup', change),
  addNode: optionsOf<ChangeOptions>('addNode', { dryRun, ...call }),
  removeNode: optionsOf<ChangeOptions>('removeNode', { dryRun, ...call }),
  cancelDrain: optionsOf<ChangeOptions>('cancelDrain', { dryRun, ...call }),
  prepareStop: optionsOf<ChangeOptions>('prepareStop', { dryRun, ...call }),
  readmitNode: optionsOf<ChangeOptions>('readmitNode', { dryRun, ...call }),
  revokeCertificate: optionsOf<RevokeCertificateOptions>('revokeCertificate', { force: flag, dryRun, ...call }),
  certificates: optionsOf<Options.CallOptions>('certificates', call),
  rebalance: optionsOf<ChangeOptions>('rebalance', { dryRun, ...call }),
  setReplicas: optionsOf<ChangeOptions>('setReplicas', { dryRun, ...call }),
  splitPartition: optionsOf<ChangeOptions>('splitPartition', { dryRun, ...call }),
  setPartitions: optionsOf<ChangeOptions>('setPartitions', { dryRun, ...call }),
  cancelSplits: optionsOf<CancelSplitsOptions>('cancelSplits', {
    partition: defined(number, 'That would cancel all splits. If you mean that, omit it.'),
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
    last: duration('5m'),
    ...call,
  }),
  events: optionsOf<EventsOptions>('events', { limit: number, ...call }),
  top: optionsOf<TopOptions>('top', {
    last: duration('30s'),
    limit: number,
    sort: oneOf(topSorts),
    prefix: bytes,
    caller: text,
    ...call,
  }),
  sizes: optionsOf<SizesOptions>('sizes', {
    prefix: bytes,
    delimiter: bytes,
    limit: number,
    onProgress: rule('a function', (value) => typeof value === 'function'),
    ...call,
  }),
  changes: optionsOf<KeyChangesOptions>('changes', {
    key: bytes,
    prefix: bytes,
    limit: number,
    until: rule('a valid Date', (value) => isDate(value) && value.getTime() >= 0),
    revision: number,
    ...call,
  }),
  restore: optionsOf<Options.RestoreOptions>('restore', {
    generation: number,
    credentials: flag,
    credentialsOnly: flag,
    pauseTtls: flag,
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
    ttl: unsupported('pass it in the first argument'),
  }),
  getToken: optionsOf<Options.CallOptions>('getToken', call),
  listTokens: optionsOf<Options.CallOptions>('listTokens', call),
  limitToken: optionsOf<Options.CallOptions>('limitToken', change),
  revokeToken: optionsOf<RevokeOptions>('revokeToken', { force: flag, ...change }),
  rotateToken: optionsOf<RotateOptions>('rotateToken', {
    ttl,
    overlap: duration('10m'),
    ...change,
  }),
  whoami: optionsOf<Options.CallOptions>('whoami', call),
  enable: optionsOf<EnableAuthOptions>('enable', { insecure: flag, ...change }),
};

function operationsOf(method: string, conditionRules: Rules<Options.Conditions>): ReadonlyMap<unknown, OptionChecker> {
  const op = text;
  const tables: Record<Options.BatchOperation['op'], Record<string, Rule>> = {
    get: { op, key },
    put: { op, key, value: required(bytes), ...stored, ...conditionRules },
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

const secondArgument = unsupported('pass it in the second argument');
/** Only beside `exists: true` does an undefined test go unnoticed. Alone, it is refused. */
const compared = (base: Rule): Rule =>
  defined(
    base,
    'The comparison would hold for any version of the key. If you mean that, keep only exists.',
    ({ exists, etag, revision, value }) => exists !== true || (etag ?? revision ?? value) !== undefined,
  );

export const partCheckers = {
  transaction: new OptionChecker('the transaction', {
    compare: defined(list, 'The writes would be unconditional. Pass an array, which may be empty, or omit compare.'),
    ranges: list,
    then: list,
    else: list,
    timeoutMs: secondArgument,
    signal: secondArgument,
    idempotencyKey: secondArgument,
    dryRun: change.dryRun,
    ...noConditions('use compare'),
  } satisfies Rules<Options.Transaction> & Record<string, Rule>),
  comparison: new OptionChecker('a comparison', {
    key,
    exists: flag,
    etag: compared(hinted(etag, hints.etag)),
    revision: compared(finite),
    value: compared(bytes),
    op: unsupported('a comparison tests only for equality'),
  } satisfies Rules<Options.Comparison> & Record<string, Rule>),
  node: new OptionChecker('the node to add', {
    nodeId: required(text),
    http: required(text),
    peer: required(text),
    labels: rule('an object', isRecord),
    weight: finite,
    dryRun: secondArgument,
  } satisfies Rules<NewNode> & Record<string, Rule>),
  grants: new OptionChecker('the grants', {
    read: list,
    write: list,
    rate: finite,
    // Ignored, so that a role from `getRole` can be passed back.
    name: text,
    builtIn: flag,
  } satisfies Rules<Role>),
  token: new OptionChecker('the token to create', {
    name: required(text),
    roles: required(list),
    ttl,
    dryRun: change.dryRun,
  } satisfies Rules<NewToken> & Record<string, Rule>),
};

/** The arguments of `call()`, `call(options)`, `call(first)` or `call(first, options)`. */
export type Overloaded<First, Rest> = [first?: First | Rest, second?: Rest];

/** Merges the forms `call(options)` and `call(prefix, options)`, and returns a checked copy. */
export function withPrefix<Type extends object>(checker: OptionChecker, given: Overloaded<Options.Key, Type>): Type {
  const [first] = given;
  return merged(checker, first === undefined || isBytes(first) ? 'prefix' : undefined, given) as Type;
}

/** The same for `increment(key, options)` and `increment(key, by, options)`. */
export function withAmount(given: readonly unknown[], checker = optionCheckers.increment): Options.IncrementOptions {
  return merged(checker, typeof given[0] === 'object' ? undefined : 'by', given);
}

/**
 * `name` is the option that the first argument stands for, or undefined if that holds the options. An argument that is
 * undefined differs from none, because the option's rule may refuse it.
 */
function merged(checker: OptionChecker, name: string | undefined, given: readonly unknown[]): object {
  if (given.length === 0) return {};
  const [first, second] = given;
  if (name === undefined) {
    const options = checker.copyOf(first as object);
    if (second === undefined) return options;
    throw invalidArgument('Pass all options in one object.');
  }
  if (second !== undefined && !isRecord(second)) checker.check(second);
  if (isRecord(second) && second[name] !== undefined) {
    throw invalidArgument(`Pass ${name} either as an argument or as an option, not both.`);
  }
  return checker.copyOf({ ...(second as object | undefined), [name]: first });
}
