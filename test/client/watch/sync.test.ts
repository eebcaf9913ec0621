/** `mirror.sync()` against scripted nodes: which line of which stream shows that the mirror is current. */
import type { ServerResponse } from 'node:http';
import { afterEach, describe, expect, it } from 'vitest';
import { bookmark, ended, put, transaction, watched } from '../support/stub-node.ts';
import { closeAll, cursorOf, send, storeOf, watchStub } from './watch-stub.ts';

afterEach(closeAll);

const listing = cursorOf('listing');
const synced = { event: 'synced', cursor: 'c1' };

/** Each stream opens as a node's does, and the first has an empty listing. The test writes the rest. */
async function open() {
  const responses: ServerResponse[] = [];
  const node = await watchStub(({ headers }, count) => {
    const opening = bookmark(String(headers['last-event-id'] ?? listing));
    return watched(count === 1 ? [opening, synced] : [opening], (one) => responses.push(one));
  });
  const store = storeOf(node.url, { timeoutMs: 60_000 });
  const mirror = await store.mirror('');
  const resolved: string[] = [];
  let markers = 0;
  return {
    ...{ node, store, mirror, resolved },
    sync: (name: string) => mirror.sync().then(() => resolved.push(name)),
    /** Waits for the stream with this number, counted from 1. */
    stream: async (number: number) => {
      await expect.poll(() => responses.length, { interval: 5 }).toBe(number);
      return responses[number - 1]!;
    },
    /** Sends the lines, and waits until the mirror has read past them. */
    deliver: async (response: ServerResponse, ...lines: object[]) => {
      markers += 1;
      send(response, ...lines, put('marker', String(markers), `m${markers}`));
      await expect.poll(() => mirror.get('marker')?.text(), { interval: 5 }).toBe(String(markers));
    },
  };
}

it('resumes on a new stream, and resolves at the bookmark after the opening one', async () => {
  const { node, mirror, resolved, sync, stream, deliver } = await open();
  const old = await stream(1);
  const call = sync('call');
  // This bookmark may come from a round that began before the call.
  send(old, bookmark('c1'));
  const resumed = await stream(2);
  await deliver(resumed, transaction({ a: '1' }, 'c2'));
  expect([resolved, node.cursors()]).toEqual([[], [undefined, 'c1']]);
  send(resumed, transaction({ a: '2' }, 'c3'), bookmark('c3'));
  await call;
  expect(mirror.get('a')?.text()).toBe('2');
  await expect.poll(() => old.closed).toBe(true);
});

it('keeps a stream for the calls before it, and opens one more for all the calls since', async () => {
  const { node, resolved, sync, stream, deliver } = await open();
  const early = [sync('a'), sync('b')];
  const second = await stream(2);
  const late = [sync('c'), sync('d')];
  await deliver(second);
  send(second, bookmark('c2'));
  await Promise.all(early);
  const third = await stream(3);
  await deliver(third);
  expect(resolved).toEqual(['a', 'b']);
  send(third, bookmark('c3'));
  await Promise.all(late);
  await deliver(third, bookmark('c4'));
  expect(node.cursors()).toEqual([undefined, 'c1', 'c2']);
});

it('does not starve the mirror if each call gives up before its stream has caught up', async () => {
  const { node, mirror, stream, deliver } = await open();
  const giveUp = () => expect(mirror.sync({ timeoutMs: 1 })).rejects.toMatchObject({ code: 'deadline_exceeded' });
  await giveUp();
  const resumed = await stream(2);
  for (let round = 0; round < 3; round += 1) {
    await giveUp();
    expect(node.watches()).toHaveLength(2);
    await deliver(resumed);
  }
});

it('outlasts a stream that breaks before its bookmark', async () => {
  const { resolved, sync, stream, deliver } = await open();
  const call = sync('call');
  send(await stream(2), ended('shutting_down'));
  const next = await stream(3);
  await deliver(next);
  expect(resolved).toEqual([]);
  send(next, bookmark('c2'));
  await call;
});

describe('during a listing after cursor_expired', () => {
  it('resolves at synced if the listing began after the call', async () => {
    const { mirror, stream } = await open();
    const call = mirror.sync().then(() => mirror.size);
    send(await stream(2), ended('cursor_expired'));
    send(await stream(3), bookmark(listing), bookmark(listing), put('a', '1', listing), synced);
    expect(await call).toBe(1);
  });

  it('resumes a listing that began before the call, because its pages may be older', async () => {
    const { node, mirror, stream } = await open();
    send(await stream(1), ended('cursor_expired'));
    const first = await stream(2);
    send(first, put('a', '1', cursorOf('listing', 1)), ended('no_leader'));
    const second = await stream(3);
    const call = mirror.sync().then(() => mirror.get('a')?.text());
    send(second, synced);
    send(await stream(4), put('a', '2', cursorOf('listing', 1)), synced);
    expect(await call).toBe('2');
    expect(node.cursors().at(-1)).toBe(cursorOf('listing', 1));
  });

  it('waits for a bookmark if the new stream only owed synced, and so read nothing at the leaders', async () => {
    const { resolved, sync, stream, deliver } = await open();
    const call = sync('call');
    send(await stream(2), ended('cursor_expired'));
    send(await stream(3), transaction({ a: '1' }, cursorOf('syncDue')), ended('no_leader'));
    const resumed = await stream(4);
    await deliver(resumed, synced);
    expect(resolved).toEqual([]);
    send(resumed, bookmark('c2'));
    await call;
  });
});

describe('rejects', () => {
  it('when its signal is aborted, which leaves the mirror and the other calls running', async () => {
    const { mirror, stream } = await open();
    const controller = new AbortController();
    const aborted = mirror.sync({ signal: controller.signal });
    const other = mirror.sync();
    const resumed = await stream(2);
    controller.abort('why');
    await expect(aborted).rejects.toMatchObject({ code: 'aborted', cause: 'why' });
    await expect(mirror.sync({ signal: controller.signal })).rejects.toMatchObject({ code: 'aborted' });
    send(resumed, bookmark('c2'));
    await other;
  });

  it.each(['mirror', 'store'] as const)('when the %s is closed, and afterwards', async (closed) => {
    const opened = await open();
    const waiting = opened.mirror.sync().catch((error: unknown) => error);
    await opened.stream(2);
    await opened[closed].close();
    expect(await waiting).toMatchObject({ code: 'closed' });
    await expect(opened.mirror.sync()).rejects.toMatchObject({ code: 'closed' });
  });

  it('with the error that stops the mirror, and afterwards', async () => {
    const { mirror, stream } = await open();
    const waiting = mirror.sync();
    send(await stream(2), ended('unauthenticated'));
    await expect(waiting).rejects.toMatchObject({ code: 'unauthenticated' });
    await expect(mirror.sync()).rejects.toBe(mirror.error);
  });

  it.each([{ timeoutMs: -1 }, { timeout: 5 }, 5])('the options %j', async (options) => {
    const { mirror } = await open();
    await expect(mirror.sync(options as never)).rejects.toMatchObject({ code: 'invalid_argument' });
  });
});
