/** `application.test.ts` compiles this file against the built package. It is never run. */
import type { BatchOperation, BatchResult, Entry, Store, Transaction, TxnResult } from 'flotilla';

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

  const fenced = await store.withLock('lock', (lock) => lock.txn({ then: [get] }));
  is<Entry | undefined>(fenced.results[0].entry);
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
