/** An application may block its event loop while a store connects, as when it compiles a page or loads a model. */
import { setImmediate } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type ConnectOptions } from '../../src/client/connect.ts';
import { clientLimits } from '../../src/client/limits.ts';
import { startCluster } from '../../src/testing/cluster.ts';

it('first calls with the default timeout succeed, at whichever step the block finds them', async () => {
  const cluster = await startCluster({ nodes: 3, partitions: 3, timeoutMs: 60_000 });
  onTestFinished(() => cluster.close());
  const urls = cluster.nodes.map(({ url }) => url);
  const outcomes: Promise<unknown>[] = [];
  const storeOf = (servers: string | string[], options: ConnectOptions = {}) => {
    const store = connect(servers, options);
    onTestFinished(() => store.close());
    return store;
  };
  const expectSuccess = (call: Promise<unknown>) => outcomes.push(call.then(() => 'ok', String));

  for (const servers of [urls, urls[0]!.replace('127.0.0.1', 'localhost'), urls, urls[1]!]) {
    const store = storeOf(servers);
    for (const key of ['a', 'b', 'c']) expectSuccess(store.set(key, 'v'));
    expectSuccess(store.count(''));
    expectSuccess(store.watchCursor());
    await setImmediate();
  }
  // Most of these wait in the client's queues.
  for (const store of [storeOf(urls), storeOf(urls, { autoBatch: false })]) {
    for (let n = 0; n < 100; n += 1) expectSuccess(store.set(`burst/${n}`, 'v'));
  }
  const withDeadline = storeOf(urls, { timeoutMs: 1000 })
    .set('late', 'v')
    .catch((error: unknown) => error);
  await setImmediate();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, clientLimits.timeoutMsDefault + 200);

  expect(new Set(await Promise.all(outcomes))).toEqual(new Set(['ok']));
  expect(await withDeadline).toMatchObject({ code: expect.stringMatching(/deadline_exceeded|unreachable/) as string });
});
