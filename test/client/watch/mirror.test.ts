/** `watch({ initial: true })` and `mirror` against scripted nodes: expired cursors, errors and signals. */
import type { ServerResponse } from 'node:http';
import { inspect } from 'node:util';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { encodeBinaryPage } from '../../../src/api/binary-page.ts';
import type { Mirror, MirrorChange } from '../../../src/client/connect.ts';
import { bookmark, ended, put, refusal, watched } from '../support/stub-node.ts';
import { breaks, closeAll, cursorOf, errorOf, send, storeOf, take, watchStub } from './watch-stub.ts';

afterEach(async () => {
  vi.restoreAllMocks();
  await closeAll();
});

const until = <Value>(read: () => Value) => expect.poll(read);
const listing = (step: number): string => cursorOf('listing', step);
const started = bookmark(listing(0));
const synced = { event: 'synced', cursor: 'c1' };
const entry = (key: string, revision: number, cursor = listing(1)) => ({
  event: 'put',
  cursor,
  data: { key, value: `v${revision}`, revision, etag: `"1-${revision}"`, partition: 1 },
});
const pageWith = (key: string) => {
  const item = { key: Buffer.from(key), value: Buffer.of(), contentType: '', generation: 1, revision: 1 };
  const page = encodeBinaryPage({}, [{ ...item, expiresAtMs: 0, ttlMs: 0, leased: false }]);
  return { event: 'page', cursor: listing(1), data: page.toString('base64') };
};
const contentOf = (mirror: Mirror): string[] => [...mirror].map(([key, { text }]) => `${String(key)}=${text()}`);

describe('a watch with initial', () => {
  it('asks for the listing until it is complete, and not afterwards', async () => {
    const streams = [
      watched([started, entry('a', 1)], breaks),
      watched([bookmark(listing(1)), synced], breaks),
      watched([bookmark('c1'), put('b', 'v', 'c2')]),
    ];
    const node = await watchStub((_, count) => streams[count - 1]);
    const events = await take(storeOf(node.url).watch({ initial: true }), 3);
    expect(events.map(({ type }) => type)).toEqual(['put', 'synced', 'put']);
    expect(node.cursors()).toEqual([undefined, listing(1), 'c1']);
    expect(node.watches().map(({ url }) => url.searchParams.get('initial'))).toEqual(['true', 'true', null]);
  });

  it('accepts from only for a cursor of a listing, which yields synced only with initial', async () => {
    const node = await watchStub(() => watched([bookmark(listing(1)), synced, put('b', 'v', 'c2')]));
    const store = storeOf(node.url);
    expect(await errorOf(store.watch({ initial: true, from: 'c1' }))).toMatchObject({ code: 'invalid_argument' });
    expect(await take(store.watch({ initial: true, from: listing(1) }), 1)).toEqual([{ type: 'synced', cursor: 'c1' }]);
    expect(await take(store.watch({ from: listing(1) }), 1)).toMatchObject([{ type: 'put' }]);
  });

  it('fails if a later stream does not continue the listing', async () => {
    const streams = [watched([started], breaks), watched([bookmark('c0'), put('k', 'v', 'c1')])];
    const node = await watchStub((_, count) => streams[count - 1]);
    expect(await errorOf(storeOf(node.url).watch({ initial: true }))).toMatchObject({ code: 'unexpected_answer' });
  });

  it('fails if the stream starts without a listing', async () => {
    const node = await watchStub(() => watched([bookmark('c0'), put('k', 'v', 'c1')]));
    expect(await errorOf(storeOf(node.url).watch({ initial: true }))).toMatchObject({ code: 'unexpected_answer' });
  });
});

describe('a mirror', () => {
  /** The first watch lists `a`, `b` and `c`. The test writes the rest of every stream. */
  async function open(signal?: AbortSignal) {
    const responses: ServerResponse[] = [];
    const first = [started, entry('a', 1), entry('b', 2), entry('c', 3), synced];
    const node = await watchStub((_, count) => watched(count === 1 ? first : [started], (one) => responses.push(one)));
    const store = storeOf(node.url);
    const mirror = await store.mirror('', signal && { signal });
    const changes: MirrorChange[] = [];
    const errors: Error[] = [];
    mirror.on('change', (change) => changes.push(change));
    return { node, store, mirror, responses, changes, errors, onError: (error: Error) => errors.push(error) };
  }

  it("retains no page of Node's Buffer pool", async () => {
    const { mirror, responses, changes } = await open();
    const data = { keyBase64: '/w==', value: 'xyz', revision: 9, etag: '"1-9"', partition: 1 };
    send(responses[0], { event: 'put', cursor: 'c2', data });
    await until(() => changes.length).toBe(1);
    const { key, value } = mirror.get(Uint8Array.of(0xff))!;
    const kept = [mirror.get('a')!.value, key as Uint8Array, value];
    expect(kept.map(({ buffer }) => buffer.byteLength)).toEqual([2, 1, 3]);
  });

  it('reads like a Map, by string or by bytes, and applies changes', async () => {
    const { mirror, responses, changes } = await open();
    expect([...mirror.keys()]).toEqual(['a', 'b', 'c']);
    expect(inspect(mirror)).toContain("'a' => {");
    expect(new Map(mirror).get('b')).toBe(mirror.get(Buffer.from('b')));
    expect([mirror.size, mirror.has('a'), mirror.has('z'), 'set' in mirror]).toEqual([3, true, false, false]);
    const data = { revision: 9, etag: '"1-9"', partition: 1 };
    const binary = { event: 'put', cursor: 'c3', data: { keyBase64: '/w==', value: 'x', ...data } };
    send(responses[0], entry('ÿ', 4, 'c2'), binary, { event: 'expire', cursor: 'c4', data: { key: 'a', ...data } });
    await until(() => changes.length).toBe(3);
    expect([mirror.get('ÿ')?.text(), mirror.get(Uint8Array.of(0xff))?.text()]).toEqual(['v4', 'x']);
    expect(changes[2]).toMatchObject({ type: 'expire', key: 'a', entry: undefined, previous: { revision: 1 } });
    expect(mirror.has('a')).toBe(false);
  });

  it('keeps its entries while it lists again after cursor_expired, then reports the differences', async () => {
    const { node, mirror, responses, changes, errors, onError } = await open();
    mirror.on('error', onError);
    send(responses[0], ended('cursor_expired'));
    await until(() => responses.length).toBe(2);
    const deletion = { ...entry('a', 4), event: 'delete' };
    send(responses[1], entry('gone', 4), deletion, pageWith('gone too'), ended('cursor_expired'));
    await until(() => responses.length).toBe(3);
    send(responses[2], entry('b', 2), entry('c', 5), ended('no_leader'));
    await until(() => responses.length).toBe(4);
    expect(node.cursors()).toEqual([undefined, undefined, undefined, listing(1)]);
    expect([contentOf(mirror), changes]).toEqual([['a=v1', 'b=v2', 'c=v3'], []]);

    const seen: string[][] = [];
    mirror.on('change', () => seen.push(contentOf(mirror)));
    send(responses[3], entry('d', 6), synced);
    await until(() => seen).toEqual(Array(3).fill(['b=v2', 'c=v5', 'd=v6']));
    expect(changes).toMatchObject([
      { type: 'delete', key: 'a' },
      { type: 'put', key: 'c', entry: { revision: 5 }, previous: { revision: 3 } },
      { type: 'put', key: 'd', previous: undefined },
    ]);
    expect(errors).toEqual([]);
  });

  it('lets the event loop turn while a busy listener gets the differences', async () => {
    const { mirror, responses } = await open();
    send(responses[0], ended('cursor_expired'));
    await until(() => responses.length).toBe(2);
    const realNow = performance.now.bind(performance);
    const steps: string[] = [];
    vi.spyOn(performance, 'now').mockImplementation(() => realNow() + 100 * steps.length);
    mirror.on('change', () => {
      steps.push('change');
      setImmediate(() => steps.push('turn'));
    });
    send(responses[1], synced);
    await until(() => steps).toEqual(['change', 'turn', 'change', 'turn', 'change', 'turn']);
  });

  it('outlasts an outage that follows cursor_expired', async () => {
    const streams = [watched([started, synced, ended('cursor_expired')]), 'torn', 'torn'] as const;
    const node = await watchStub((_, count) => streams[count - 1] ?? watched([started, entry('a', 1), synced]));
    const mirror = await storeOf(node.url, { failFast: true }).mirror('');
    await until(() => mirror.size).toBe(1);
  });

  it('advances confirmedAt with each bookmark', async () => {
    const { mirror, responses } = await open();
    const later = Date.now() + 60_000;
    vi.spyOn(Date, 'now').mockReturnValue(later);
    send(responses[0], bookmark('c2'));
    await until(() => mirror.confirmedAt.getTime()).toBe(later);
  });

  it('is not confirmed by a resumed stream until that has caught up', async () => {
    const streams: ServerResponse[] = [];
    const node = await watchStub((_, count) =>
      watched(count === 1 ? [started, synced] : [bookmark('c1'), entry('a', 1, 'c2')], (one) => streams.push(one)),
    );
    const mirror = await storeOf(node.url).mirror('');
    const { confirmedAt } = mirror;
    const later = Date.now() + 60_000;
    vi.spyOn(Date, 'now').mockReturnValue(later);
    streams[0]!.destroy();
    await until(() => mirror.size).toBe(1);
    expect(mirror.confirmedAt).toEqual(confirmedAt);
    send(streams[1], entry('b', 2, 'c3'), bookmark('c3'));
    await until(() => mirror.confirmedAt.getTime()).toBe(later);
  });

  it('throws the error that has stopped it from every read', async () => {
    const { mirror, responses, errors, onError } = await open();
    mirror.on('error', onError);
    send(responses[0], ended('unauthenticated'));
    await until(() => errors).toMatchObject([{ code: 'unauthenticated' }]);
    expect([mirror.closed, mirror.error]).toEqual([true, errors[0]]);
    await mirror.close();
    const reads = [
      () => mirror.size,
      () => mirror.get('a'),
      () => mirror.has('a'),
      () => mirror.keys(),
      () => mirror.values(),
      () => mirror.entries(),
      () => new Map(mirror),
      () => mirror.forEach(() => undefined),
      () => JSON.stringify(mirror),
    ];
    for (const read of reads) expect(read).toThrow(errors[0]);
    expect(inspect(mirror)).toContain('The stub says unauthenticated.');
  });

  it.each([
    { listeners: [], warnings: 0 },
    { listeners: ['change'], warnings: 1 },
    { listeners: ['change', 'error'], warnings: 0 },
  ] as const)('warns $warnings times of an error with listeners for $listeners', async ({ listeners, warnings }) => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    const { mirror, responses } = await open();
    mirror.removeAllListeners();
    for (const name of listeners) mirror.on(name, () => undefined);
    send(responses[0], ended('invalid_request'));
    await mirror.finished;
    await new Promise((resolve) => setImmediate(resolve));
    expect(warn).toHaveBeenCalledTimes(warnings);
  });

  it.each(['close', 'dispose', 'signal', 'store'])('closes without an error by %s', async (how) => {
    const controller = new AbortController();
    const { store, mirror, responses } = await open(controller.signal);
    if (how === 'close') await mirror.close();
    if (how === 'dispose') await mirror[Symbol.asyncDispose]();
    if (how === 'signal') controller.abort();
    if (how === 'store') await store.close();
    await until(() => responses[0]?.closed).toBe(true);
    expect(mirror).toMatchObject({ closed: true, size: 3, error: undefined });
  });

  it('counts a new bookmark as progress of its listing, but not a repeated one', async () => {
    const timers = Object.getPrototypeOf(setTimeout(() => undefined)) as NodeJS.Timeout;
    let restarts = 0;
    vi.spyOn(timers, 'refresh').mockImplementation(function (this: NodeJS.Timeout) {
      if (inspect(this).includes('_idleTimeout: 54321')) restarts += 1;
      return this;
    });
    const node = await watchStub(() => watched([...[0, 1, 1, 2, 2].map((step) => bookmark(listing(step))), synced]));
    await storeOf(node.url).mirror('', { timeoutMs: 54_321 });
    expect(restarts).toBe(3);
  });

  it('fails to open if the listing stalls, is refused, or the store is closed', async () => {
    const stalls = await watchStub(() => watched([started, entry('a', 1)]));
    const store = storeOf(stalls.url);
    await expect(store.mirror('', { timeoutMs: 500 })).rejects.toMatchObject({ code: 'deadline_exceeded' });
    await expect(store.mirror(undefined as never)).rejects.toMatchObject({ code: 'invalid_argument' });
    const opening = store.mirror('');
    await store.close();
    await expect(opening).rejects.toMatchObject({ code: 'closed' });
    const refuses = await watchStub(() => refusal('invalid_key'));
    await expect(storeOf(refuses.url).mirror('')).rejects.toMatchObject({ code: 'invalid_key' });
  });
});

describe.each(['watchCursor', 'mirror'] as const)('the signal of %s', (method) => {
  const call = (url: string, signal: AbortSignal): Promise<unknown> =>
    method === 'mirror' ? storeOf(url).mirror('', { signal }) : storeOf(url).watchCursor({ signal });

  it('rejects without a request if it is already aborted', async () => {
    const node = await watchStub(() => watched([]));
    await expect(call(node.url, AbortSignal.abort('why'))).rejects.toMatchObject({ code: 'aborted', cause: 'why' });
    expect(node.requests).toEqual([]);
  });

  it('rejects a call in flight', async () => {
    const controller = new AbortController();
    const node = await watchStub(() => watched([], () => controller.abort('why')));
    await expect(call(node.url, controller.signal)).rejects.toMatchObject({ code: 'aborted', cause: 'why' });
  });
});
