/** `application.long.test.ts` compiles this file against the built package. It is never run. */
import type {
  BatchOperation,
  BatchResult,
  BatchResultsOf,
  BranchResultOf,
  Entry,
  Lock,
  Store,
  Transaction,
  TxnResult,
  TxnResultOf,
} from 'flotilla';

declare const store: Store;
declare const keys: string[];
/** `is<Type>(value)` compiles only if the value has that type. */
declare const is: <Type>(...values: NoInfer<Type>[]) => Type;

const get = { op: 'get', key: 'k' } as const;
const put = { op: 'put', key: 'k', value: 'v' } as const;

export async function typed(): Promise<void> {
  const [written, read] = await store.batch([
    { op: 'put', key: 'a', value: 'v', ifMatch: null },
    { op: 'get', key: 'b' },
  ]);
  // @ts-expect-error The operation may have failed.
  is(read.entry);
  if (read.type !== 'failed') is<Entry | undefined>(read.entry);
  if (written.type !== 'failed') is<boolean>(written.created);
  // @ts-expect-error A put has no entry.
  if (written.type !== 'failed') is(written.entry);

  const { results } = await store.txn({ then: [{ op: 'increment', key: 'n' }, get] });
  is<string>(results[0].value, results[1].entry?.text() ?? '');
  const many = await store.txn({ then: keys.map((key) => ({ op: 'get', key })) });
  is<(Entry | undefined)[]>(many.results.map(({ entry }) => entry));

  const [claim] = await Promise.all([store.txn({ compare: [{ key: 'k', exists: false }], then: [put], else: [get] })]);
  // @ts-expect-error Either branch may have run.
  is(claim.results[0].created);
  if (claim.succeeded) is<boolean>(claim.results[0].created);
  else is<Entry | undefined>(claim.results[0].entry);
  const guarded = { compare: [{ key: 'k', exists: false }], then: [put] } as const;
  // @ts-expect-error There are no results if the comparison failed.
  is((await store.txn(guarded)).results[0].created);

  const listed = await store.batch([get, put]);
  if (listed[1].type !== 'failed') is<number>(listed[1].revision);
  is<BatchResultsOf<['get', 'put']>>(listed);
  const counted = await store.txn({ then: [{ op: 'increment', key: 'n' }, get] });
  const [count, other] = counted.results;
  is<string | undefined>(count.value, other.entry?.text());
  is<BranchResultOf<['increment', 'get']>>(counted);
  is<TxnResultOf<['put'], ['get']>>(claim);
  // @ts-expect-error An increment has no entry.
  is(count.entry);

  const fenced = await store.withLock('lock', (lock) => lock.txn({ then: [get] }));
  is<Entry | undefined>(fenced.results[0].entry);
}

/** Written for the untyped results: a variable that holds a result takes any other. */
export async function reassigned(plain: BatchResult[], earlier: TxnResult, lock: Lock): Promise<void> {
  let batch = await store.batch([put, get]);
  batch = batch.filter(({ type }) => type === 'failed');
  batch = batch.concat(plain, await store.batch([get]));
  batch = batch.slice(1).reverse();
  batch = batch.map((result) => result);
  batch = [...batch, ...plain];
  batch = [];
  batch = plain;
  const batches = [batch];
  batches.push(plain);
  let { results } = await store.txn({ then: [put, get] });
  results = results.filter(({ type }) => type === 'get');
  results = [];
  is<unknown>(results);

  let unconditional = await store.txn({ then: [put] });
  let conditional = await store.txn({ compare: [{ key: 'k', exists: true }], then: [put], else: [get] });
  let many = await store.txn({ then: keys.map((key) => ({ op: 'get', key })) });
  let fenced = await lock.txn({ then: [get] });
  unconditional = { succeeded: false, results: [] };
  conditional = { succeeded: false, results: [] };
  unconditional = earlier;
  conditional = earlier;
  many = earlier;
  fenced = earlier;
  [unconditional, conditional, many, fenced].push(earlier);
}

/** Written for the untyped results. */
export async function released(operations: BatchOperation[], transaction: Transaction): Promise<void> {
  let batch = await store.batch([put]);
  is<unknown[]>(batch.map((result) => (result.type === 'get' ? result.entry : undefined)));
  batch = await store.batch([get, get]);
  batch.push(...(await store.batch(operations)));
  is<BatchResult[]>(batch, await store.batch([]));

  let txn = await store.txn({ then: [put] });
  is<boolean>(txn.results.length === 0, txn.results[1]?.type === 'delete');
  txn = await store.txn({ compare: [], else: [get] });
  const all = [txn, await store.txn(transaction)];
  all.push(await store.txn({}));
  is<TxnResult[]>(all);

  const mock: Pick<Store, 'batch' | 'txn'> = {
    batch: () => Promise.resolve(is<BatchResult[]>()),
    txn: () => Promise.resolve(is<TxnResult>()),
  };
  is<Parameters<typeof mock.txn>[0]>(transaction);
  // @ts-expect-error A misspelled property is still reported.
  await store.batch([{ op: 'put', key: 'k', value: 'v', ifMatc: '*' }]);
  // @ts-expect-error A transaction's operations still take no conditions.
  await store.txn({ then: [{ op: 'delete', key: 'k', ifMatch: '*' }] });
}

/** The results of a batch are no tuple, so a caller that needs one names the elements. */
export async function tuples(report: (pair: [BatchResult, BatchResult, ...BatchResult[]]) => void): Promise<void> {
  const results = await store.batch([put, get]);
  // @ts-expect-error The results are an array.
  report(results);
  const [first, second] = results;
  report([first, second]);
}

export async function closing(): Promise<void> {
  await store.close({ drainMs: 1000 });
  // @ts-expect-error The time is a number.
  await store.close({ drainMs: '1s' });
  // This passes another argument.
  // oxlint-disable-next-line typescript/no-misused-promises -- Applications do this.
  process.on('SIGTERM', store.close.bind(store));
  is<(signal: string) => Promise<void>>(store.close.bind(store));
  is<Parameters<Store['close']>>([]);
  is<Pick<Store, 'close'>>({ close: () => Promise.resolve() });
}

export async function unsetVariables(prefix: string | undefined, amount: number | undefined): Promise<void> {
  store.scan();
  await store.increment('k');
  // @ts-expect-error It would select all keys.
  store.scan(undefined);
  // @ts-expect-error It may select all keys.
  store.watch(prefix);
  // @ts-expect-error It may select all keys.
  await store.count(prefix);
  // @ts-expect-error It may select all keys.
  await store.page(prefix);
  // @ts-expect-error It may add 1.
  await store.increment('k', amount);
}
