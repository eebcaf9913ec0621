/** Watches and mirrors of whole transactions, against scripted nodes. */
import type { ServerResponse } from 'node:http';
import { afterEach, describe, expect, expectTypeOf, it, vi } from 'vitest';
import type {
  Mirror,
  TransactionWatchEvent,
  WatchChange,
  WatchSynced,
  WatchTransaction,
} from '../../../src/client/connect.ts';
import { bookmark, ended, put, refusal, transaction, watched } from '../support/stub-node.ts';
import { breaks, closeAll, cursorOf, send, storeOf, take, watchStub } from './watch-stub.ts';

afterEach(async () => {
  vi.restoreAllMocks();
  await closeAll();
});

const listing = cursorOf('listing');
const overtaking = cursorOf('overtaking');
const started = bookmark(listing);
const synced = { event: 'synced', cursor: 'c1' };
const backlog = (...given: Parameters<typeof transaction>) => {
  const line = transaction(...given);
  return { ...line, data: { ...line.data, backlog: true } };
};
const contentOf = (mirror: Mirror): string =>
  Array.from(mirror, ([key, { text }]) => `${String(key)}=${text()}`)
    .sort()
    .join(' ');

/** Records each event with the entries that its listener sees. */
function listenTo(mirror: Mirror): string[] {
  const heard: string[] = [];
  mirror.on('change', ({ type, key }) => heard.push(`${type} ${String(key)}: ${contentOf(mirror)}`));
  mirror.on('transaction', ({ changes }) => {
    heard.push(`transaction ${changes.map(({ key }) => String(key)).join()}: ${contentOf(mirror)}`);
  });
  return heard;
}

describe('a mirror', () => {
  /** The first watch lists `a` and `b`. The test writes the rest of every stream. */
  async function open(namespace = '') {
    const responses: ServerResponse[] = [];
    const first = [started, put(`${namespace}a`, '5', listing), put(`${namespace}b`, '5', listing), synced];
    const node = await watchStub((_, count) => watched(count === 1 ? first : [started], (one) => responses.push(one)));
    const store = storeOf(node.url);
    const mirror = await (namespace === '' ? store : store.namespace(namespace)).mirror('');
    return { node, mirror, responses, heard: listenTo(mirror) };
  }

  it('asks for transactions in the query, which a node cannot ignore', async () => {
    const { node } = await open();
    expect(node.watches()[0]?.url.search).toBe('?prefix=&transactions=true&initial=true');
  });

  it('applies a whole transaction before any listener runs, and then reports it once', async () => {
    const { responses, heard } = await open();
    send(responses[0], transaction({ a: '2', b: null, c: '8' }, 'c2'), transaction({ a: '3' }, 'c3'));
    await expect
      .poll(() => heard)
      .toEqual([
        'put a: a=2 c=8',
        'delete b: a=2 c=8',
        'put c: a=2 c=8',
        'transaction a,b,c: a=2 c=8',
        'put a: a=3 c=8',
        'transaction a: a=3 c=8',
      ]);
  });

  it('stays at one transaction while its busy listeners let the event loop turn', async () => {
    const { mirror, responses } = await open();
    const realNow = performance.now.bind(performance);
    const steps: string[] = [];
    vi.spyOn(performance, 'now').mockImplementation(() => realNow() + 100 * steps.length);
    mirror.once('change', () => setImmediate(() => steps.push(`turn: ${contentOf(mirror)}`)));
    mirror.on('change', () => steps.push('change'));
    send(responses[0], transaction({ a: '4', b: '6' }, 'c2'), transaction({ a: '3', b: '7' }, 'c3'));
    await expect.poll(() => steps).toEqual(['change', 'turn: a=4 b=6', 'change', 'change', 'change']);
  });

  it('reports each step of a key that changes twice in one event', async () => {
    const { mirror, responses } = await open();
    const steps: unknown[] = [];
    mirror.on('change', ({ previous, entry }) => steps.push([previous?.text(), entry?.text()]));
    const changes = ['6', null, '7'].flatMap((a) => transaction({ a }, '').data.changes);
    send(responses[0], { event: 'transaction', cursor: 'c2', data: { changes } });
    await expect
      .poll(() => steps)
      .toEqual([
        ['5', '6'],
        ['6', undefined],
        [undefined, '7'],
      ]);
  });

  it('reports nothing for a transaction that only removes keys that it lacks', async () => {
    const { responses, heard } = await open();
    send(responses[0], transaction({ x: null, y: null }, 'c2'), transaction({ x: null, a: '1' }, 'c3'));
    await expect.poll(() => heard).toEqual(['put a: a=1 b=5', 'transaction a: a=1 b=5']);
  });

  it('reports all the differences after cursor_expired as one transaction', async () => {
    const { responses, heard } = await open();
    send(responses[0], ended('cursor_expired'));
    await expect.poll(() => responses.length).toBe(2);
    // The listing has read `c` after a transaction, and `a` and `b` before it.
    const listed = [put('a', '5', listing), put('b', '5', listing), put('c', '8', listing)];
    send(responses[1], ...listed, transaction({ a: '2', b: null }, cursorOf('syncDue')), synced);
    await expect
      .poll(() => heard)
      .toEqual(['delete b: a=2 c=8', 'put a: a=2 c=8', 'put c: a=2 c=8', 'transaction b,a,c: a=2 c=8']);
  });

  it.each(['', 'app/'])('in the namespace "%s", applies a backlog as one step at the next bookmark', async (name) => {
    const { responses, heard } = await open(name);
    const [a, b] = [`${name}a`, `${name}b`];
    send(responses[0], backlog({ [a]: '1' }, 'c2'), backlog({ [b]: null }, 'c3'), backlog({ [a]: '2' }, 'c4'));
    send(responses[0], bookmark('c4'), transaction({ [a]: '3' }, 'c5'));
    await expect
      .poll(() => heard)
      .toEqual([
        'put a: a=2',
        'delete b: a=2',
        'put a: a=2',
        'transaction a,b,a: a=2',
        'put a: a=3',
        'transaction a: a=3',
      ]);
  });

  it('keeps its backlog unapplied when the stream breaks, even if the next node marks none', async () => {
    const { mirror, responses, heard } = await open();
    send(responses[0], backlog({ a: '1' }, 'c2'), ended('no_leader'));
    await expect.poll(() => responses.length).toBe(2);
    send(responses[1], transaction({ b: '1' }, 'c3'), ended('no_leader'));
    await expect.poll(() => responses.length).toBe(3);
    expect([contentOf(mirror), heard]).toEqual(['a=5 b=5', []]);
    send(responses[2], bookmark('c3'));
    await expect.poll(() => heard.at(-1)).toBe('transaction a,b: a=1 b=1');
  });

  it('has applied its backlog when sync resolves', async () => {
    const { mirror, responses, heard } = await open();
    const call = mirror.sync().then(() => heard.at(-1));
    await expect.poll(() => responses.length).toBe(2);
    send(responses[1], backlog({ a: '1' }, 'c2'), backlog({ b: '1' }, 'c3'), bookmark('c3'));
    expect(await call).toBe('transaction a,b: a=1 b=1');
  });

  it.each(['cursor_expired', 'overloaded'] as const)('drops its backlog after %s, and lists again', async (code) => {
    const { node, responses, heard } = await open();
    send(responses[0], backlog({ a: '1' }, 'c2'), ended(code));
    await expect.poll(() => node.cursors()).toEqual([undefined, undefined]);
    send(responses[1], put('c', '1', listing), synced, bookmark('c3'), transaction({ c: '2' }, 'c4'));
    await expect
      .poll(() => heard.filter((one) => one.startsWith('transaction')))
      .toEqual(['transaction a,b,c: c=1', 'transaction c: c=2']);
  });

  it('resumes a listing that an overloaded node has ended', async () => {
    const streams = [watched([started, put('a', '5', listing), ended('overloaded')]), watched([started, synced])];
    const node = await watchStub((_, count) => streams[count - 1]);
    expect(contentOf(await storeOf(node.url).mirror(''))).toBe('a=5');
  });

  it('still waits for synced if its stream breaks just before that', async () => {
    const syncDue = cursorOf('syncDue');
    const streams = [
      watched([started, put('a', '5', listing), transaction({ a: '2' }, syncDue)], breaks),
      watched([bookmark(syncDue), synced]),
    ];
    const node = await watchStub((_, count) => streams[count - 1]);
    expect(contentOf(await storeOf(node.url).mirror(''))).toBe('a=2');
    expect(node.cursors()).toEqual([undefined, syncDue]);
  });

  it("in a namespace, omits the prefix and the namespace's own key", async () => {
    const { responses, heard } = await open('app/');
    send(responses[0], transaction({ 'app/': '0' }, 'c2'), transaction({ 'app/': '1', 'app/a': '2' }, 'c3'));
    await expect.poll(() => heard).toEqual(['put a: a=2 b=5', 'transaction a: a=2 b=5']);
  });

  it('stops if a node refuses its cursor', async () => {
    const streams = [watched([started, synced], breaks), refusal('invalid_request')];
    const node = await watchStub((_, count) => streams[count - 1]);
    const mirror = await storeOf(node.url).mirror('');
    await mirror.finished;
    expect(mirror.error).toMatchObject({ code: 'invalid_request' });
  });
});

describe('a watch with transactions', () => {
  it('yields each as one event, and resumes after the last that was complete', async () => {
    const cutOff = JSON.stringify(transaction({ 'app/c': '3', 'app/d': '4' }, 'c2')).slice(0, -30);
    const streams = [
      watched([bookmark('c0'), transaction({ 'app/a': '1', 'app/b': null }, overtaking)], (response) =>
        response.write(cutOff, () => response.socket?.end()),
      ),
      watched([bookmark(overtaking), transaction({ 'app/c': '3', 'app/d': '4' }, 'c2')]),
    ];
    const node = await watchStub((_, count) => streams[count - 1]);
    const events = await take(storeOf(node.url).namespace('app/').watch({ transactions: true }), 2);
    expect(JSON.parse(JSON.stringify(events))).toMatchObject([
      {
        type: 'transaction',
        cursor: overtaking,
        changes: [
          { type: 'put', key: 'a', value: '1', contentType: 'text/plain', etag: '"1-8"' },
          { type: 'delete', key: 'b', revision: 8 },
        ],
      },
      { type: 'transaction', cursor: 'c2', changes: [{ key: 'c' }, { key: 'd' }] },
    ]);
    expect(events[0]?.changes.map(({ keyText }) => keyText)).toEqual(['a', 'b']);
    expect(node.cursors()).toEqual([undefined, overtaking]);
  });

  it('yields a backlog like any other transactions, and resumes it after an overloaded node has ended it', async () => {
    const streams = [
      watched([bookmark('c0'), backlog({ a: '1' }, 'c1'), ended('overloaded')]),
      watched([bookmark('c1'), backlog({ a: '2' }, 'c2')]),
    ];
    const node = await watchStub((_, count) => streams[count - 1]);
    const events = await take(storeOf(node.url).watch({ transactions: true }), 2);
    expect(events.map(({ type, cursor }) => `${type} ${cursor}`)).toEqual(['transaction c1', 'transaction c2']);
  });

  it('yields a listing as puts with initial, and nothing but transactions without it', async () => {
    const node = await watchStub(() =>
      watched([started, put('a', '1', listing), synced, transaction({ a: '2' }, 'c2')]),
    );
    const store = storeOf(node.url);
    const typesOf = async (events: AsyncIterable<TransactionWatchEvent>, count: number) =>
      (await take(events, count)).map(({ type }) => type);
    expect(await typesOf(store.watch({ transactions: true, initial: true }), 3)).toEqual([
      'put',
      'synced',
      'transaction',
    ]);
    expect(await typesOf(store.watch({ transactions: true, from: listing }), 2)).toEqual([
      'transaction',
      'transaction',
    ]);
  });

  it('can start from a cursor between transactions', async () => {
    const node = await watchStub(() => watched([bookmark(overtaking)]));
    const store = storeOf(node.url);
    expect(await store.watchCursor('p/', { transactions: true })).toBe(overtaking);
    await store.watchCursor('p/');
    expect(node.watches().map(({ url }) => url.searchParams.get('transactions'))).toEqual(['true', null]);
  });

  it('has the type of the events that its options allow', () => {
    const store = storeOf('http://127.0.0.1:1');
    const transactions = true;
    expectTypeOf(store.watch({ transactions })).toEqualTypeOf<AsyncIterable<WatchTransaction>>();
    expectTypeOf(store.watch('p/', { transactions, from: 'c1' })).toEqualTypeOf<AsyncIterable<WatchTransaction>>();
    expectTypeOf(store.watch({ transactions, initial: true })).toEqualTypeOf<AsyncIterable<TransactionWatchEvent>>();
    expectTypeOf(store.watch('p/', { transactions, bookmarks: true })).toEqualTypeOf<
      AsyncIterable<TransactionWatchEvent>
    >();
    expectTypeOf(store.watch('p/')).toEqualTypeOf<AsyncIterable<WatchChange>>();
    expectTypeOf(store.watch('p/', { initial: true })).toEqualTypeOf<AsyncIterable<WatchChange | WatchSynced>>();
  });
});
