/** An application may drop a store without closing it. Its checks of the members must not go on for good. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it, onTestFinished } from 'vitest';
import { Connection } from '../../../src/client/connection.ts';
import { ok, startStub } from '../support/stub-node.ts';

async function useAndDrop(url: string): Promise<WeakRef<object>> {
  const { caller } = new Connection({ servers: [url], connectionsPerNode: 1, failFast: false, timeoutMs: 30_000 });
  await caller.call({ method: 'GET', path: '/v1/count', timeoutMs: 30_000 });
  return new WeakRef(caller.routing);
}

it('a dropped store is collected, although it has an open connection and a check to come', async () => {
  setFlagsFromString('--expose-gc');
  onTestFinished(() => setFlagsFromString('--no-expose-gc'));
  const collect = runInNewContext('gc') as () => void;
  const headers = { 'Flotilla-Cluster': 'stub', 'Flotilla-Members': 'd1' };
  const node = await startStub(({ url }) => ok(url.pathname === '/v1/cluster' ? { nodes: [] } : [], headers), {
    identity: ok({}, headers),
  });
  onTestFinished(() => node.close());
  const routing = await useAndDrop(node.url);
  const isCollected = (): boolean => {
    collect();
    return routing.deref() === undefined;
  };
  await expect.poll(isCollected, { interval: 200 }).toBe(true);
});
