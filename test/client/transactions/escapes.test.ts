/** Work that would silently miss its transaction: calls on the store, and calls on `tx` that nothing awaits. */
import { randomUUID } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import DataLoader from 'dataloader';
import { beforeEach, describe, expect, it } from 'vitest';
import type { Store, Tx } from '../../../src/client/connect.ts';
import { useTemporaryStore } from '../support/temporary-store.ts';

let root: Store;
let store: Store;
useTemporaryStore((opened) => (root = opened));
beforeEach(() => void (store = root.namespace(`${randomUUID()}/`)));

const put = { op: 'put', key: 'k', value: 'v' } as const;
const refused = (detail: string) => ({
  code: 'invalid_argument',
  outcome: 'not_applied',
  detail: expect.stringContaining(detail) as string,
});

describe('a call on the store inside a transaction', () => {
  it.each<[() => unknown]>([
    [() => store.get('k')],
    [() => store.getJson('k')],
    [() => store.has('k')],
    [() => store.getMany(['k'])],
    [() => store.scan()],
    [() => store.page()],
    [() => store.count()],
    [() => store.set('k', 'v')],
    [() => store.setJson('k', 1)],
    [() => store.update('k', () => 'v')],
    [() => store.increment('k')],
    [() => store.touch('k', 5)],
    [() => store.delete('k')],
    [() => store.deletePrefix('k')],
    [() => store.clear()],
    [() => store.batch([put])],
    [() => store.txn({ then: [put] })],
    [() => store.transaction((tx) => tx.set('k', 'v'))],
    [() => store.namespace('n/').set('k', 'v')],
    [() => root.get('k')],
  ])('is refused: %s', async (call) => {
    const running = store.transaction(async (tx) => {
      tx.set('own', '');
      await call();
    });
    await expect(running).rejects.toMatchObject(refused('store.outsideTransaction'));
    expect(await store.count()).toBe(0);
  });

  it('is refused every time, also from a callback and beside other transactions', async () => {
    const count = () =>
      store.transaction(async (tx) => {
        const entry = await new Promise((resolve) => globalThis.setImmediate(() => resolve(store.get('counter'))));
        tx.set('counter', String(Number(entry !== undefined) + 1));
      });
    const results = await Promise.allSettled(Array.from({ length: 20 }, count));
    expect(results).toMatchObject(Array(20).fill({ status: 'rejected', reason: refused('Use tx.get.') }));
  });

  it('fails the transaction even if the function catches the refusal', async () => {
    await store.set('counter', '41');
    const running = store.transaction(async (tx) => {
      const entry = await store.get('counter').catch(() => undefined);
      tx.set('counter', String(Number(entry?.text() ?? 0) + 1));
    });
    await expect(running).rejects.toMatchObject(refused('Use tx.get.'));
    expect((await store.get('counter'))?.text()).toBe('41');
  });

  it.each<[() => Promise<unknown>]>([
    [() => store.get('k')],
    [() => store.getMany(['k', 'other'])],
    [() => Array.fromAsync(store.scan())],
    [() => store.page()],
    [() => store.count()],
    [() => store.snapshot('').then((snapshot) => snapshot.get('k'))],
    [() => store.batch([{ op: 'get', key: 'k' }])],
    [() => store.txn({ then: [{ op: 'get', key: 'k' }] })],
    [() => store.transaction((tx) => tx.getMany(['k', 'other']))],
  ])('fails the transaction, but not a memoized read that others share: %s', async (read) => {
    await store.set('k', 'v');
    let memo: Promise<unknown> | undefined;
    const running = store.transaction(async (tx) => {
      await (memo ??= read());
      tx.set('own', '');
    });
    await expect(running).rejects.toMatchObject(refused('store.outsideTransaction'));
    await expect(memo).resolves.toBeTruthy();
    expect(await store.has('own')).toBe(false);
  });

  it('serves the other requests in the batch of a DataLoader', async () => {
    await store.batch(['a', 'b'].map((key) => ({ op: 'put', key, value: key })));
    const loader = new DataLoader((keys: readonly string[]) => store.getMany(keys));
    const running = store.transaction(async (tx) => tx.set('copy', (await loader.load('a'))!.value));
    const other = loader.load('b');
    await expect(running).rejects.toMatchObject(refused('Use tx.getMany.'));
    expect((await other)?.text()).toBe('b');
    expect((await loader.load('a'))?.text()).toBe('a');
    expect(await store.has('copy')).toBe(false);
  });

  it('fails a transaction that met a conflict, whose next run would find the read in a cache', async () => {
    let memo: Promise<unknown> | undefined;
    const running = store.transaction(async (tx) => {
      await tx.getMany(['a', 'b']);
      if (memo === undefined) await store.outsideTransaction(() => store.set('a', ''));
      await (memo ??= store.get('k'));
      tx.set('own', '');
    });
    await expect(running).rejects.toMatchObject(refused('Use tx.get.'));
  });

  it('refuses the writes of another transaction that outlasts the function', async () => {
    let inner: Promise<unknown> | undefined;
    const running = store.transaction(() => {
      inner = store.transaction(async (tx) => tx.set('k', String(await tx.has('k'))));
    });
    await expect(running).rejects.toMatchObject(refused('Use the same tx.'));
    await expect(inner).rejects.toMatchObject(refused('Use the same tx.'));
    expect(await store.has('k')).toBe(false);
  });

  it('goes ahead in outsideTransaction, and outlives a rollback', async () => {
    const running = store.transaction(async (tx) => {
      tx.set('own', '');
      await store.outsideTransaction(async () => {
        await store.set('first', '');
        await store.transaction((inner) => inner.set('second', ''));
      });
      await store.set('third', '');
    });
    await expect(running).rejects.toMatchObject(refused('Use tx.set.'));
    expect((await store.page()).entries.map(({ key }) => key)).toEqual(['first', 'second']);
  });

  it('does not concern other callers, or work that outlasts the function', async () => {
    let resume = (): void => undefined;
    const resumed = new Promise<void>((resolve) => (resume = resolve));
    let finish = (): void => undefined;
    const other = store.transaction(() => new Promise<void>((resolve) => (finish = resolve)));
    await store.set('unrelated', '');
    let later: Promise<unknown> | undefined;
    await store.transaction(() => void (later = resumed.then(() => store.set('later', ''))));
    resume();
    await later;
    finish();
    await other;
    expect(await store.count()).toBe(2);
  });

  it('does not concern the listeners of a mirror that the function has opened', async () => {
    await store.transaction(async () => {
      const mirror = await store.mirror('watched/');
      const read = new Promise((resolve) => mirror.on('change', () => resolve(store.has('watched/k'))));
      await store.outsideTransaction(() => store.set('watched/k', ''));
      expect(await read).toBe(true);
      await mirror.close();
    });
  });
});

describe('a function that does not await its work', () => {
  it.each<[string, (tx: Tx) => Promise<unknown>]>([
    ['a get', (tx) => tx.get('log')],
    ['a get with a catch', (tx) => tx.get('log').catch(() => undefined)],
    ['two gets', (tx) => tx.get('log').then(() => tx.getMany(['a', 'b']))],
    ['a scan', (tx) => tx.scan('log')[Symbol.asyncIterator]().next()],
  ])('commits nothing if %s is in flight', async (_, read) => {
    let audit: Promise<void> | undefined;
    const running = store.transaction((tx) => {
      tx.set('flag', 'on');
      audit = read(tx).then(() => tx.set('log', 'changed'));
    });
    await expect(running).rejects.toMatchObject(refused('Await every read'));
    await audit;
    expect(await store.count()).toBe(0);
  });

  it('commits nothing if the work waits for something else after its read', async () => {
    let audit: Promise<unknown> | undefined;
    const running = store.transaction((tx) => {
      tx.set('flag', 'on');
      const writing = tx.get('log').then(async () => (await setImmediate(), tx.set('log', 'changed')));
      audit = writing.catch(() => undefined);
    });
    await expect(running).rejects.toMatchObject(refused('Await every read'));
    await audit;
    expect(await store.count()).toBe(0);
  });

  it.each<[(tx: Tx) => Promise<unknown>]>([
    [(tx) => tx.get('unused')],
    [(tx) => tx.getJson('unused')],
    [(tx) => tx.has('unused')],
    [(tx) => tx.getMany(['unused', 'other'])],
    [(tx) => tx.get('unused').catch(() => undefined)],
  ])('commits while a read that nothing awaits is in flight: %s', async (read) => {
    await store.set('unused', 'not JSON');
    await store.transaction((tx) => {
      void read(tx);
      tx.set('flag', 'on');
    });
    expect(await store.has('flag')).toBe(true);
  });

  it.each([
    [false, 1],
    [true, 2],
  ])('meets a conflict on a key only if it awaits the read (%s)', async (awaits, expectedRuns) => {
    let runs = 0;
    await store.transaction(async (tx) => {
      const [first, second] = [tx.get('first'), tx.get('second')];
      await first;
      if ((runs += 1) === 1) await store.outsideTransaction(() => store.set('second', ''));
      if (awaits) await second;
      tx.set('flag', 'on');
    });
    expect(runs).toBe(expectedRuns);
  });

  it('does not give the result of a read that the commit has not validated', async () => {
    const { read } = await store.transaction((tx) => ({ read: tx.get('k') }));
    await expect(Promise.resolve(read)).rejects.toMatchObject(refused('has ended without this read'));
  });

  it('never commits half of it if the read ends just before the function', async () => {
    let audit: Promise<void> | undefined;
    const running = store.transaction(async (tx) => {
      const reading = tx.get('log');
      audit = reading.then(async () => {
        for (let layers = 0; layers < 50; layers += 1) await Promise.resolve();
        tx.set('log', 'changed');
      });
      await reading;
      tx.set('flag', 'on');
    });
    await Promise.all([running, audit]);
    expect(await store.count()).toBe(2);
  });
});

it.each<[(tx: Tx) => unknown, string]>([
  [(tx) => tx.delete(...(['k', { ifMatch: '"1-1"' }] as unknown as [string])), 'read the key with tx.get'],
  [(tx) => tx.get(...(['k', { consistency: 'stale' }] as unknown as [string])), 'The call takes none'],
  [(tx) => tx.getMany(...([['k'], { timeoutMs: 5 }] as unknown as [string[]])), 'Unknown property "timeoutMs"'],
])('%s refuses an option that it lacks', async (call, detail) => {
  await store.set('k', 'v');
  await expect(store.transaction(call)).rejects.toMatchObject(refused(detail));
  expect(await store.has('k')).toBe(true);
});
