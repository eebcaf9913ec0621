/** A scripted node that keeps lock queues, holds the requests that wait, and serves watches of the contenders' keys. */
import type { ServerResponse } from 'node:http';
import { bookmark, ok, refusal, startStub, watched, type Script, type StubResponse } from '../support/stub-node.ts';
import { storeOf, toClose } from '../watch/watch-stub.ts';

const bookmarkMs = 2500;
const prefixOf = (name: string): string => `locks/{${name}}/`;
const send = (response: ServerResponse, { status, headers, body }: StubResponse): void =>
  void response.writeHead(status, headers).end(body);

/** `refuseWatch` can respond to the watch of a prefix in the node's place. */
export async function startLockStub(refuseWatch: (prefix: string) => ReturnType<Script> = () => undefined) {
  /** Revisions by key, in ascending order. */
  const keys = new Map<string, number>();
  const waiting = new Map<ServerResponse, () => void>();
  const watches = new Map<ServerResponse, string>();
  const state = { revision: 0, isSilent: false };
  const under = (prefix: string) => [...keys].filter(([key]) => key.startsWith(prefix));
  const lineOf = (event: string, key: string, revision: number) => {
    return { event, data: { key, value: key, revision, etag: `"1-${revision}"`, partition: 1 } };
  };
  const write = (response: ServerResponse, line: object) =>
    state.isSilent || response.write(`${JSON.stringify(line)}\n`);
  const change = (event: 'put' | 'delete', key: string): void => {
    state.revision += 1;
    if (event === 'put') keys.set(key, state.revision);
    else keys.delete(key);
    const line = { ...lineOf(event, key, state.revision), cursor: 'c' };
    for (const [response, prefix] of watches) if (key.startsWith(prefix)) write(response, line);
    if (event === 'delete') for (const check of waiting.values()) check();
  };

  const acquire = (name: string, { lease, wait }: { lease: string; wait: 0 | string }) => {
    const key = prefixOf(name) + lease;
    if (!keys.has(key)) change('put', key);
    return (response: ServerResponse): void => {
      const end = (result: StubResponse) => waiting.delete(response) && send(response, result);
      const check = (): void => {
        if (under(prefixOf(name))[0]?.[0] === key) end(ok({ token: keys.get(key), key }));
      };
      waiting.set(response, check);
      check();
      if (wait === 0) end(refusal('lock_held'));
      else setTimeout(() => end(refusal('lock_held')), parseInt(wait));
    };
  };

  const watch = (prefix: string) => {
    const listing = under(prefix).map(([key, revision]) => lineOf('put', key, revision));
    return watched([...listing, { event: 'synced', cursor: 'c' }], (response) => {
      const confirm = (): void => {
        if (!watches.has(response)) return;
        write(response, bookmark('c'));
        setTimeout(confirm, bookmarkMs);
      };
      watches.set(response, prefix);
      response.on('close', () => watches.delete(response));
      setTimeout(confirm, bookmarkMs);
    });
  };

  const stub = await startStub(({ method, url, body }, count) => {
    const [, route, rest = ''] = /^\/v1\/(\w+)\/?(.*)/.exec(decodeURIComponent(url.pathname)) ?? [];
    const prefix = url.searchParams.get('prefix') ?? '';
    if (route === 'watch') return refuseWatch(prefix) ?? watch(prefix);
    if (method === 'DELETE') return ok({});
    if (route === 'leases') return ok({ id: `L${count}`, ttlMs: 3_600_000 });
    if (route === 'kv' && keys.has(rest)) return ok({}, { 'Flotilla-Revision': String(keys.get(rest)) });
    if (route !== 'locks') return refusal('not_found');
    if (method === 'POST') return acquire(rest, JSON.parse(body) as Parameters<typeof acquire>[1]);
    const [first] = under(prefixOf(rest));
    return ok({ holder: first ? { token: first[1], lease: first[0].slice(prefixOf(rest).length) } : null });
  });
  const store = storeOf(stub.url, { autoBatch: false, timeoutMs: 60_000 });
  // The store closes first, while the node still responds.
  toClose.push(stub);
  return {
    store,
    state,
    keysOf: (name: string) => under(prefixOf(name)).map(([key]) => key),
    keyCount: () => keys.size,
    remove: (key: string) => change('delete', key),
    hold: (name: string, lease = 'other') => change('put', prefixOf(name) + lease),
    release: (name: string, lease = 'other') => change('delete', prefixOf(name) + lease),
    openRequests: () => waiting.size,
    watched: () => [...watches.values()].toSorted(),
    breakWatches: (line: object) => watches.forEach((_, response) => response.end(`${JSON.stringify(line)}\n`)),
    lastBody: () => JSON.parse(stub.requests.at(-1)?.body ?? '') as unknown,
    count: (route: string) =>
      stub.requests.filter(({ method, url }) => `${method} ${url.pathname}`.startsWith(route)).length,
  };
}
