/** Sessions and automatic batching, against a scripted node with two partitions. */
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { problem, type ErrorCode } from '../../../src/api/errors.ts';
import { connect, type ConnectOptions, type FlotillaError, type Store } from '../../../src/client/connect.ts';
import { CallLane } from '../../../src/client/batching/call-lane.ts';
import { labelledError } from '../../../src/client/calls/outcome.ts';
import { clientLimits } from '../../../src/client/limits.ts';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import { ok, refusal, startStub, written, type Script, type StubRequest } from '../support/stub-node.ts';
import { useFakeTimersInSteps } from '../support/stepped-clock.ts';

interface SentBatch {
  readonly idempotencyKey?: string;
  readonly idempotencyKeys?: readonly string[];
  readonly ops: readonly { readonly op: string; readonly key: string }[];
}

interface SentTransaction {
  readonly idempotencyKey: string;
  readonly txn: { readonly then: unknown[] };
}

const opened: { close(): Promise<void> }[] = [];
afterEach(async () => {
  for (const one of opened.splice(0).toReversed()) await one.close();
});

const id = '0123456789abcdef'.repeat(2);
const half = 2 ** 31;
const keysIn = (partition: 1 | 2, count: number) =>
  Array.from({ length: 50 * count }, (_, n) => `k${n}`)
    .filter((key) => keyHash(Buffer.from(key)) < half === (partition === 1))
    .slice(0, count);

const stored = { status: 201, revision: 7, etag: '"1-7"', created: true };
const failed = (code: ErrorCode) => ({ status: 0, error: problem({ code, detail: code, requestId: 'r' }) });
const batchesOf = ({ body }: StubRequest) => (JSON.parse(body) as { batches: SentBatch[] }).batches;
const keyOf = ({ headers }: StubRequest) => String(headers['idempotency-key']);
const slotOf = (idempotencyKey: string) => idempotencyKey.split(':')[2];
const errorOf = (call: Promise<unknown>) => call.catch((error: unknown) => error) as Promise<FlotillaError>;

/** Responds to each batch with what `resultOf` gives for its keys. A batch with an undefined result gets no line. */
function lines(resultOf: (key: string) => object | undefined, then: 'end' | 'hang' | 'break' = 'end'): Script {
  return (request) => (response) => {
    response.writeHead(200, { 'Flotilla-Node': 'n1', 'Flotilla-Cluster': 'stub' });
    const all = batchesOf(request).map(({ ops }, batch) => ({ batch, results: ops.map(({ key }) => resultOf(key)) }));
    const complete = all.filter(({ results }) => !results.includes(undefined));
    const text = complete.map((line) => `${JSON.stringify({ ...line, servedBy: ['n1'] })}\n`).join('');
    if (then === 'end' || complete.length === all.length) response.end(text);
    else response.write(text, () => then === 'break' && response.destroy());
  };
}

/** A store that has its session and the map. `scripts` may be changed later. */
async function started(options: ConnectOptions = { timeoutMs: 60_000 }) {
  const scripts: Record<string, Script> = {
    '/v1/sessions': () => ok({ id, ttlMs: 600_000 }),
    '/v1/cluster': () => ok({ nodes: [{ nodeId: 'n1', http: node.url, state: 'up' }] }),
    '/v1/cluster/partitions': () => ok([1, 2].map((n) => ({ id: n, range: [(n - 1) * half], leader: 'n1', term: 3 }))),
    '/v1/batches': lines(() => stored),
    '/v1/batch': () => ok({ results: [stored] }),
    other: () => written,
  };
  const node = await startStub((request, count) =>
    (scripts[request.url.pathname] ?? scripts['other']!)(request, count),
  );
  const store = connect(node.url, options);
  opened.push(node, store);
  while (!node.requests.some(({ url }) => url.pathname === '/v1/batches')) {
    await Promise.all(keysIn(1, 2).map((key) => store.set(key, 'v')));
  }
  const before = node.requests.length;
  const sent = (path: string) => node.requests.slice(before).filter(({ url }) => url.pathname.startsWith(path));
  const setAll = (keys: string[], each = {}) => keys.map((key) => store.set(key, 'v', each));
  return { store, url: node.url, scripts, sent, setAll };
}

describe('concurrent calls', () => {
  it('share one request, with a batch per partition and per repeat of a key', async () => {
    const { sent, setAll } = await started();
    const [ones, twos] = [keysIn(1, 3), keysIn(2, 2)];
    await Promise.all(setAll([...ones, ...twos, ones[0]!]));
    expect(sent('/')).toHaveLength(1);
    const batches = batchesOf(sent('/v1/batches')[0]!);
    expect(batches.map(({ ops }) => ops.map(({ key }) => key))).toEqual([ones, [ones[0]], twos]);
    expect(new Set(batches.map(({ idempotencyKey }) => idempotencyKey)).size).toBe(3);
  });

  it('keep their own results, and a bad argument fails only its own call', async () => {
    const { store, scripts, setAll } = await started();
    const [good, conflicting] = keysIn(1, 2) as [string, string];
    scripts['/v1/batches'] = lines((key) => (key === good ? stored : failed('precondition_failed')));
    const calls = [...setAll([good, conflicting]), store.set(good, '\ud800')];
    expect(await Promise.all(calls.map(errorOf))).toMatchObject([
      { revision: 7 },
      { code: 'precondition_failed', outcome: 'not_applied' },
      { code: 'invalid_argument' },
    ]);
  });

  it('fill ever larger requests while the responses are quick', async () => {
    const { sent, setAll } = await started();
    await Promise.all(setAll(keysIn(2, 32 + 64 + 128)));
    expect(sent('/v1/batches').map((one) => batchesOf(one)[0]!.ops.length)).toEqual([32, 64, 128]);
  });

  it('are not held up by a stalled partition', async () => {
    const { scripts, sent, setAll } = await started({ timeoutMs: 60_000, connectionsPerNode: 12 });
    const stalled = new Set(keysIn(2, 40));
    scripts['/v1/batches'] = lines((key) => (stalled.has(key) ? undefined : stored), 'hang');
    const controller = new AbortController();
    const waiting: Promise<FlotillaError>[] = [];
    for (const key of stalled) {
      waiting.push(...setAll([key], { signal: controller.signal }).map(errorOf));
      await Promise.all(setAll(keysIn(1, 2)));
    }
    controller.abort();
    const wasSent = new Set(sent('/v1/batches').flatMap((one) => batchesOf(one).flatMap(({ ops }) => ops[0]?.key)));
    expect((await Promise.all(waiting)).map(({ code, outcome }) => `${code} ${outcome}`)).toEqual(
      [...stalled].map((key) => `aborted ${wasSent.has(key) ? 'unknown' : 'not_applied'}`),
    );
    const [late] = await Promise.all(setAll([...stalled], { timeoutMs: 50 }).map(errorOf));
    expect(late).toMatchObject({ code: 'deadline_exceeded' });
  });

  it('are sent one by one with autoBatch: false, still in a session', async () => {
    const node = await startStub(({ url }) => (url.pathname === '/v1/sessions' ? ok({ id, ttlMs: 600_000 }) : written));
    const store = connect(node.url, { autoBatch: false, timeoutMs: 60_000 });
    opened.push(node, store);
    do await Promise.all(keysIn(1, 8).map((key) => store.set(key, 'v')));
    while (!keyOf(node.requests.at(-1)!).includes(id));
    expect(node.requests.filter(({ method }) => method !== 'PUT')).toHaveLength(1);
  });
});

describe('a write that a shared request leaves open', () => {
  it.each([
    ['a broken response', lines(() => undefined, 'break')],
    ['a response without its line', lines(() => undefined)],
    ['an unknown outcome', lines(() => failed('outcome_unknown'))],
    ['a timeout of the whole request', () => refusal('outcome_unknown')],
    ['a timeout in a proxy', () => ({ status: 504 })],
  ])('is retried with the same idempotency key after %s', async (_, script) => {
    const { scripts, sent, setAll } = await started();
    scripts['/v1/batches'] = script;
    await Promise.all(setAll(keysIn(1, 2)));
    const [batch] = batchesOf(sent('/v1/batches')[0]!);
    const retries = sent('/v1/batch').slice(1);
    expect(retries.map((one) => [keyOf(one), JSON.parse(one.body) as unknown]).toSorted()).toEqual(
      batch!.ops.map((op, position) => [`${batch!.idempotencyKey}:${position}`, { ops: [op] }]),
    );
  });

  it('is retried with the same idempotency key after the node has stayed silent', async () => {
    useFakeTimersInSteps();
    const { scripts, sent, setAll } = await started();
    scripts['/v1/batches'] = () => 'never';
    await Promise.all(setAll(keysIn(1, 2), { timeoutMs: 5000 }));
    const { idempotencyKey } = batchesOf(sent('/v1/batches')[0]!)[0]!;
    expect(new Set(sent('/v1/batch').slice(1).map(keyOf))).toEqual(
      new Set([`${idempotencyKey}:0`, `${idempotencyKey}:1`]),
    );
  });

  it('stays unknown when the retry is refused, and its key settles it later', async () => {
    const { store, scripts, sent, setAll } = await started();
    const keys = keysIn(1, 2);
    scripts['/v1/batches'] = lines(() => undefined, 'break');
    scripts['/v1/batch'] = () => ok({ results: [failed('session_expired')] });
    const [, error] = await Promise.all(setAll(keys).map(errorOf));
    const first = batchesOf(sent('/v1/batches')[0]!)[0]!.idempotencyKey!;
    expect(error).toMatchObject({ code: 'session_expired', outcome: 'unknown', idempotencyKey: `${first}:1` });
    scripts['/v1/batch'] = () => ok({ results: [stored] });
    await store.set(keys[1]!, 'v', { idempotencyKey: error!.idempotencyKey! });
    expect(keyOf(sent('/v1/batch').at(-1)!)).toBe(`${first}:1`);
    expect(sent('/v1/kv')).toEqual([]);
  });

  it('is sent again with an ordinary key if the session was refused on the first attempt', async () => {
    const { scripts, sent, setAll } = await started();
    scripts['/v1/batches'] = lines(() => failed('session_expired'));
    await Promise.all(setAll(keysIn(1, 2)));
    expect(sent('/v1/kv').map((one) => keyOf(one).includes(id))).toEqual([false, false]);
  });
});

describe('a key that a stalled transaction has locked', () => {
  const [locked, other] = keysIn(1, 2) as [string, string];
  const conflict = problem({ code: 'txn_conflict', detail: 'Locked.', requestId: 'r', stalled: true });
  const headers = { 'Flotilla-Node': 'n1', 'Content-Type': 'application/problem+json' };

  /** Like a node, holds a request for the key unless it asks to fail. */
  async function withLock(options: ConnectOptions) {
    const all = await started({ timeoutMs: 60_000, connectionsPerNode: 2, ...options });
    const lock = { isHeld: true };
    const isLocked = (key: string) => lock.isHeld && key === locked;
    const resultOf = (key: string) => (isLocked(key) ? { status: 409, error: conflict } : stored);
    const scripts: Record<string, Script> = {
      '/v1/batches': lines(resultOf),
      '/v1/batch': ({ body }) => ok({ results: (JSON.parse(body) as SentBatch).ops.map(({ key }) => resultOf(key)) }),
      [`/v1/kv/${locked}`]: () => (lock.isHeld ? { status: 409, headers, body: JSON.stringify(conflict) } : written),
    };
    for (const [path, script] of Object.entries(scripts)) {
      all.scripts[path] = (request, count) =>
        request.headers['flotilla-fail-on-stall'] === 'true' ? script(request, count) : 'never';
    }
    return { ...all, lock };
  }

  it('holds up no other key, and its calls continue when it is released', async () => {
    const { store, lock, sent } = await withLock({});
    const waiting: Promise<unknown>[] = [];
    for (let n = 0; n < 8; n += 1) {
      waiting.push(store.get(locked), store.set(locked, 'v'), store.batch([{ op: 'delete', key: locked }]));
      await Promise.all([store.get(other, { timeoutMs: 40_000 }), store.set(other, 'v', { timeoutMs: 40_000 })]);
      waiting.push(store.get(locked));
      await store.get(other);
    }
    expect(sent('/v1/batches').length).toBeGreaterThan(0);
    lock.isHeld = false;
    await Promise.all(waiting);
  });

  it('is polled by one of its calls at a time', async () => {
    const { store, sent, setAll } = await withLock({});
    const beganAtMs = performance.now();
    const calls = setAll(Array<string>(200).fill(locked)).map(errorOf);
    await expect.poll(() => sent('/v1/kv').length).toBeGreaterThan(2);
    expect(sent('/v1/kv').length).toBeLessThan(5 + (performance.now() - beganAtMs) / clientLimits.stallPollMs);
    await store.close({ drainMs: 0 });
    expect(new Set((await Promise.all(calls)).map(({ code }) => code))).toEqual(new Set(['closed']));
  });

  it('fails its calls at their deadline, and a batch keeps its other results', async () => {
    useFakeTimersInSteps();
    const { store } = await withLock({});
    const options = { timeoutMs: 2000 };
    const deletes = [locked, other].map((key) => ({ op: 'delete', key }) as const);
    const failure = { code: 'txn_conflict', outcome: 'not_applied' };
    const calls = [store.set(locked, 'v', options), store.batch(deletes, options)];
    expect(await Promise.all(calls.map(errorOf))).toMatchObject([
      failure,
      { code: 'txn_conflict', outcome: 'unknown', results: [{ error: failure }, { deleted: true }] },
    ]);
  });

  it.each(['aborted', 'closed'])(
    'leaves a batch unknown if it is %s, because its other writes were applied',
    async (code) => {
      const { store, sent } = await withLock({});
      const controller = new AbortController();
      const deletes = [locked, other].map((key) => ({ op: 'delete', key }) as const);
      const call = errorOf(store.batch(deletes, { signal: controller.signal }));
      await expect.poll(() => sent('/v1/batch').length).toBeGreaterThan(1);
      if (code === 'aborted') controller.abort();
      else await store.close({ drainMs: 0 });
      expect(await call).toMatchObject({ code, outcome: 'unknown' });
      expect(new Set(sent('/v1/batch').map(keyOf)).size).toBe(1);
    },
  );
});

it('puts with a lease share a batch only with those whose lease has the same home', async () => {
  const { store, sent } = await started();
  const leases = [undefined, '3-7', '3-8', '4-7'];
  await Promise.all(keysIn(1, 4).map((key, n) => store.set(key, 'v', leases[n] ? { lease: leases[n] } : {})));
  expect(batchesOf(sent('/v1/batches')[0]!).map(({ ops }) => ops.length)).toEqual([1, 2, 1]);
});

it('a partition has few large values in flight at first', async () => {
  const { store, sent } = await started();
  await Promise.all(keysIn(2, 32).map((key) => store.set(key, 'v'.repeat(30_000))));
  expect(sent('/v1/batches')[0]!.body.length).toBeLessThan(100_000);
});

describe('concurrent transactions', () => {
  const putting = (keys: string[]) => ({ then: keys.map((key) => ({ op: 'put', key, value: 'v' }) as const) });
  const [one, two] = [putting(keysIn(1, 1)), putting([...keysIn(2, 1), ...keysIn(1, 1)])];
  const transactionsOf = (request: StubRequest) => batchesOf(request) as unknown as SentTransaction[];
  const responding = (lineOf: (txn: { then: unknown[] }) => object): Script => {
    return (request) => (response) => {
      response.writeHead(200, { 'Flotilla-Node': 'n1', 'Flotilla-Cluster': 'stub' });
      const all = transactionsOf(request).map(({ txn }, batch) => `${JSON.stringify({ batch, ...lineOf(txn) })}\n`);
      response.end(all.join(''));
    };
  };
  const committed = ({ then }: { then: unknown[] }) => ({ succeeded: true, results: then.map(() => stored) });

  it('share a request and keep their own results', async () => {
    const { store, scripts, sent } = await started();
    const outcomes = [committed(one), { succeeded: false, results: [] }, { error: failed('not_an_integer').error }];
    scripts['/v1/batches'] = responding(() => outcomes.shift()!);
    expect(await Promise.all([one, two, one].map((txn) => errorOf(store.txn(txn))))).toMatchObject([
      { succeeded: true, results: [{ type: 'put', revision: 7 }] },
      { succeeded: false, results: [] },
      { code: 'not_an_integer', outcome: 'not_applied' },
    ]);
    expect(sent('/')).toHaveLength(1);
    expect(new Set(transactionsOf(sent('/')[0]!).map(({ idempotencyKey }) => idempotencyKey)).size).toBe(3);
  });

  it('do not reuse the slot of one that has failed', async () => {
    const { store, scripts, sent } = await started();
    scripts['/v1/batches'] = responding(() => ({ error: failed('not_an_integer').error }));
    const failTwo = () => Promise.all([one, one].map((txn) => errorOf(store.txn(txn))));
    await failTwo();
    await failTwo();
    const keys = sent('/v1/batches')
      .flatMap(transactionsOf)
      .map(({ idempotencyKey }) => idempotencyKey);
    expect(new Set(keys.map(slotOf)).size).toBe(4);
  });

  it('count once for each of their partitions in the window of a lane', async () => {
    const { store, scripts, sent } = await started();
    scripts['/v1/batches'] = responding(committed);
    const [ones, twos] = [keysIn(1, clientLimits.laneWindowMin), keysIn(2, clientLimits.laneWindowMin)];
    await Promise.all(ones.map((key, n) => store.txn(putting([key, twos[n]!]))));
    expect(transactionsOf(sent('/v1/batches')[0]!)).toHaveLength(clientLimits.laneWindowMin / 2);
  });

  it('are split at 1,000 operations, and sent alone if they read or have their own key', async () => {
    const { store, scripts, sent } = await started();
    scripts['/v1/batches'] = responding(committed);
    scripts['/v1/txn'] = ({ body }) => ok(committed(JSON.parse(body) as { then: unknown[] }));
    const large = putting(keysIn(1, 400));
    await Promise.all([
      ...[large, large, large, large].map((txn) => store.txn(txn)),
      store.txn({ ...one, else: [{ op: 'get', key: 'k' }] }),
      store.txn(one, { idempotencyKey: 'mine' }),
    ]);
    expect(sent('/v1/batches').map((request) => transactionsOf(request).length)).toEqual([2, 2]);
    expect(sent('/v1/txn')).toHaveLength(2);
  });

  it.each([
    ['an unknown outcome', () => ({ error: failed('outcome_unknown').error })],
    ['a line without all results', () => ({ succeeded: true, results: [] })],
    ['a line without a verdict', () => ({ results: [] })],
  ])('are retried under the same keys after %s', async (_, lineOf) => {
    const { store, scripts, sent } = await started();
    scripts['/v1/batches'] = responding(lineOf);
    scripts['/v1/txn'] = () => refusal('forbidden');
    const errors = await Promise.all([one, two].map((txn) => errorOf(store.txn(txn))));
    const first = transactionsOf(sent('/v1/batches')[0]!);
    const retries = sent('/v1/txn').map((retry) => ({
      idempotencyKey: keyOf(retry),
      txn: JSON.parse(retry.body) as unknown,
    }));
    expect(new Set(retries)).toEqual(new Set(first));
    expect(errors).toMatchObject(first.map(({ idempotencyKey }) => ({ outcome: 'unknown', idempotencyKey })));
  });
});

describe("writes with the application's idempotency keys", () => {
  const setEach = (store: Store, keys: string[], options = {}) =>
    keys.map((key) => store.set(key, 'v', { idempotencyKey: `for-${key}`, ...options }));
  const named = (keys: string[]) => keys.map((key) => `for-${key}`);

  it('share a request with each other, but not with other writes', async () => {
    const { store, sent, setAll } = await started();
    const keys = keysIn(1, 3);
    await Promise.all([
      ...setEach(store, keys.slice(0, 2)),
      store.delete(keys[2]!, { idempotencyKey: `for-${keys[2]}` }),
      ...setAll(keys),
    ]);
    const batches = sent('/').map((request) => batchesOf(request).map(({ ops: _ops, ...names }) => names));
    expect(new Set(batches)).toEqual(
      new Set([[{ idempotencyKeys: named(keys) }], [{ idempotencyKey: expect.stringContaining(id) as string }]]),
    );
  });

  it('are sent alone if their record would differ in a shared request', async () => {
    const { store, scripts, sent } = await started();
    scripts['/v1/txn'] = () => ok({ succeeded: true, results: [{ ...stored, value: '1' }] });
    const calls = (key: string) => [
      store.increment(key, { idempotencyKey: 'a' }),
      store.touch(key, 60, { idempotencyKey: 'b' }),
      store.set(key, 'v', { idempotencyKey: `flotilla-session:${id}:1:1` }),
      store.set(key, 'v', { idempotencyKey: 'c', ifMatch: ' "1-1"' }),
    ];
    await Promise.all(keysIn(1, 2).flatMap(calls));
    expect(sent('/v1/batches')).toEqual([]);
  });

  it.each([
    ['a broken response', lines(() => undefined, 'break'), { retryable: false }],
    ['a refusal', lines(() => failed('overloaded')), { detail: expect.stringContaining('changed nothing') as string }],
  ])('are retried alone under their own keys after %s', async (_, script, label) => {
    const { store, scripts, sent } = await started();
    const keys = keysIn(1, 2);
    scripts['/v1/batches'] = script;
    scripts['other'] = () => refusal('forbidden');
    const errors = await Promise.all(setEach(store, keys).map(errorOf));
    expect(errors).toMatchObject(
      named(keys).map((idempotencyKey) => ({ idempotencyKey, outcome: 'unknown', ...label })),
    );
    expect(errors[0]!.detail.includes('may have been applied')).toBe('retryable' in label);
    expect(sent('/v1/kv').map(keyOf).toSorted()).toEqual(named(keys).toSorted());
  });

  it('end unknown with their own keys even before they are sent, because an earlier call may have used them', async () => {
    const { store, sent } = await started();
    const keys = keysIn(1, 2);
    const controller = new AbortController();
    const calls = setEach(store, keys, { signal: controller.signal }).map(errorOf);
    controller.abort();
    expect(await Promise.all(calls)).toMatchObject(
      named(keys).map((idempotencyKey) => ({ code: 'aborted', outcome: 'unknown', idempotencyKey })),
    );
    expect(sent('/')).toEqual([]);
  });

  it('report why the calls ahead of them have failed, if they expire in the queue', () => {
    const full = { code: 'disk_full', detail: 'The disk is full.', outcome: 'not_applied', retryable: true } as const;
    const lane = new CallLane(1, 0);
    lane.failed(labelledError(full, { idempotencyKey: 'a', keySupplied: true }, true));
    expect(lane.recentRefusal).toBeUndefined();
    lane.failed(labelledError(full, { idempotencyKey: 'a', keySupplied: true }, false));
    expect(lane.recentRefusal).toEqual(full);
  });
});

describe('a slot', () => {
  const slotsOf = (requests: StubRequest[]) => requests.map((one) => keyOf(one).split(':').slice(2).map(Number));

  it('is reused with the next sequence number after a success, and never after an error', async () => {
    const { store, scripts, sent } = await started();
    await store.set('k', 'v');
    scripts['other'] = () => refusal('precondition_failed');
    await errorOf(store.set('k', 'v'));
    await errorOf(store.set('k', 'v'));
    const [first, second, third] = slotsOf(sent('/v1/kv')) as [number[], number[], number[]];
    expect(second).toEqual([first[0], first[1]! + 1]);
    expect(third[0]).not.toBe(first[0]);
  });

  it('is not reused if one call of its batch was aborted', async () => {
    const { store, scripts, sent, setAll } = await started();
    const controller = new AbortController();
    scripts['/v1/batches'] = lines(() => (controller.abort(), stored));
    const [key, other] = keysIn(1, 2) as [string, string];
    const [error] = await Promise.all([
      errorOf(store.set(key, 'v', { signal: controller.signal })),
      store.set(other, 'v'),
    ]);
    await Promise.all(setAll([key, other]));
    const [first, second] = sent('/v1/batches').map((one) => batchesOf(one)[0]!.idempotencyKey!);
    expect(error).toMatchObject({ code: 'aborted', outcome: 'unknown', idempotencyKey: `${first}:0` });
    expect(slotOf(second!)).not.toBe(slotOf(first!));
  });

  it.each(['precondition_failed', 'outcome_unknown'] as const)(
    'is not reused if one call of its batch got %s',
    async (code) => {
      const { scripts, sent, setAll } = await started();
      const keys = keysIn(1, 2);
      scripts['/v1/batches'] = lines((key) => (key === keys[0] ? failed(code) : stored));
      scripts['/v1/batch'] = () => refusal('forbidden');
      await Promise.allSettled(setAll(keys));
      await Promise.allSettled(setAll(keys));
      const [first, second] = sent('/v1/batches').map((one) => batchesOf(one)[0]!.idempotencyKey!);
      expect(slotOf(second!)).not.toBe(slotOf(first!));
    },
  );

  it.each<ErrorCode>(['precondition_failed', 'internal_error'])(
    "is not reused if one operation of the application's batch got %s",
    async (code) => {
      const { store, scripts, sent } = await started();
      scripts['/v1/batch'] = () => ok({ results: [stored, failed(code), stored] });
      const deletes = keysIn(1, 3).map((key) => ({ op: 'delete', key }) as const);
      await errorOf(store.batch(deletes));
      await errorOf(store.batch(deletes));
      const [first, second] = sent('/v1/batch').map(keyOf);
      expect(slotOf(second!)).not.toBe(slotOf(first!));
    },
  );

  it('that the cluster refuses for a lone write gives way to an ordinary key', async () => {
    const { store, scripts, sent } = await started();
    scripts['other'] = (request) => (keyOf(request).includes(id) ? refusal('session_expired') : written);
    await store.set('k', 'v');
    expect(sent('/v1/kv').map((one) => keyOf(one).includes(id))).toEqual([true, false]);
  });
});

it.each([
  ['a new store', false],
  ['a store that batches', true],
])('the default timeout of %s starts after the code that makes a burst of calls', async (_, isStarted) => {
  const { store: batching, url } = await started({});
  const store = isStarted ? batching : connect(url);
  opened.push(store);
  const calls = [...keysIn(1, 100).map((key) => store.set(key, 'v')), store.get('lone')];
  // As if making the calls had taken a minute.
  const realNow = performance.now.bind(performance);
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + 60_000);
  onTestFinished(() => clock.mockRestore());
  expect(await Promise.all(calls)).toHaveLength(101);
});

it('a burst that takes longer to make than a session may take to open still shares requests', async () => {
  const { url, sent } = await started({});
  const store = connect(url);
  opened.push(store);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const calls = keysIn(1, 3000).map((key) => store.set(key, 'v'));
  // Without yielding to the event loop, as in a long burst.
  for (let turn = 0; turn < 20; turn += 1) await Promise.resolve();
  const burstMs = clientLimits.sessionTimeoutMs + 1;
  const realNow = performance.now.bind(performance);
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + burstMs);
  onTestFinished(() => clock.mockRestore());
  vi.advanceTimersByTime(burstMs);
  await Promise.all(calls);
  expect(sent('/v1/batches').length).toBeGreaterThan(0);
});

it('the default timeout does not count the time that a retry waits behind successful ones', async () => {
  const { scripts, setAll } = await started({});
  const realNow = performance.now.bind(performance);
  let skippedMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + skippedMs);
  onTestFinished(() => clock.mockRestore());
  scripts['/v1/batches'] = lines(() => undefined);
  scripts['/v1/batch'] = () => ((skippedMs += 100), ok({ results: [stored] }));
  expect(await Promise.all(setAll(keysIn(1, 100)))).toHaveLength(100);
});

it('a call with the default timeout expires in the queue of a stalled partition', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const { scripts, sent, setAll } = await started({});
  // A store that has just connected would take the jump of the clock for a stall of its event loop.
  vi.advanceTimersByTime(5000);
  scripts['/v1/batches'] = () => 'never';
  const calls = setAll(keysIn(2, 100)).map(errorOf);
  await expect.poll(() => sent('/v1/batches').length).toBe(1);
  const realNow = performance.now.bind(performance);
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + 5000);
  onTestFinished(() => clock.mockRestore());
  vi.advanceTimersByTime(5000);
  const errors = await Promise.all(calls);
  expect(errors.map(({ code, outcome }) => `${code} ${outcome}`)).toEqual(
    errors.map((_, i) => `deadline_exceeded ${i < clientLimits.laneWindowMin ? 'unknown' : 'not_applied'}`),
  );
  expect(errors.at(-1)!.message).toContain('still queued');
});

it('calls that expire behind a call without a leader report that', async () => {
  useFakeTimersInSteps();
  const { store, scripts, sent, setAll } = await started();
  const keys = keysIn(1, 20);
  scripts['/v1/batches'] = () => refusal('shutting_down');
  scripts['other'] = () => (sent('/v1/kv').length <= clientLimits.laneRequestsMax ? refusal('no_leader') : 'never');
  // The timeouts are close enough to share a lane.
  for (const call of setAll(keys.slice(0, clientLimits.laneRequestsMax), { timeoutMs: 4000 })) void errorOf(call);
  await expect.poll(() => sent('/v1/kv').length).toBeGreaterThan(clientLimits.laneRequestsMax);
  expect(await errorOf(store.set(keys.at(-1)!, 'v', { timeoutMs: 2048 }))).toMatchObject({ code: 'no_leader' });
});

it('close without a wait fails queued calls as not applied, and sent ones as unknown', async () => {
  const { store, scripts, sent, setAll } = await started();
  scripts['/v1/batches'] = () => 'never';
  const inFlight = setAll(keysIn(1, 2)).map(errorOf);
  await expect.poll(() => sent('/v1/batches').length).toBe(1);
  const queued = setAll(keysIn(2, 2)).map(errorOf);
  await store.close({ drainMs: 0 });
  const errors = await Promise.all([...inFlight, ...queued]);
  expect(errors.map(({ code, outcome }) => `${code} ${outcome}`)).toEqual([
    ...['closed unknown', 'closed unknown'],
    ...['closed not_applied', 'closed not_applied'],
  ]);
});
