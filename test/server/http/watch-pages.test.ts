/** The `page` lines of a listing, from a node's sink to a mirror. */
import { expect, it, onTestFinished } from 'vitest';
import { cursorVersions } from '../../../src/api/watch-cursor.ts';
import { connect } from '../../../src/client/connect.ts';
import { listedPageOf } from '../../../src/client/watch/mirror-entries.ts';
import { KeySpace } from '../../../src/client/keys/key-space.ts';
import type { Change } from '../../../src/core/kv/changes.ts';
import type { WatchSink } from '../../../src/server/service/watch/watcher.ts';
import { onePartition } from './fake-node.ts';
import { startFront } from './start-front.ts';

function put(key: string | Buffer, valueBytes = 1, contentType = ''): Change {
  return {
    type: 'put',
    key: Buffer.from(key),
    value: Buffer.alloc(valueBytes, 0xfe),
    contentType,
    revision: 12,
    generation: 3,
  };
}

async function start() {
  const front = await startFront();
  onTestFinished(() => front.close());
  const nextSink = async (): Promise<WatchSink> => {
    await expect.poll(() => front.node.watches.length).toBe(1);
    return front.node.watches.pop()!.sink;
  };
  return { baseUrl: front.baseUrl, nextSink };
}

it('a page has the cursor of its last entry, and precedes every later line', async () => {
  const { baseUrl, nextSink } = await start();
  const headers = { Accept: 'application/x-ndjson', 'Flotilla-Listing-Pages': 'true', 'Flotilla-Leader-Hints': 'true' };
  const response = await fetch(`${baseUrl}/v1/watch?initial=true`, { headers });
  const sink = await nextSink();
  const list = (key: string, valueBytes?: number): void => sink.listed?.(put(key, valueBytes), onePartition, () => key);
  list('a');
  list('b');
  expect(sink.queuedBytes()).toBeGreaterThan(0);
  list('large', 4096);
  list('c');
  sink.bookmark('d');
  list('e');
  await sink.drained();
  for (let number = 1; number <= 40; number += 1) list(`f${number}`, 4000);
  sink.event(put('a'), onePartition, 'g');
  list('h');
  sink.synced('i');
  list('j');
  sink.end({ type: 'shutting_down' });
  const lines = (await response.text())
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { event: string; cursor?: string });
  expect(lines.map(({ event, cursor = '' }) => `${event} ${cursor}`).join(', ')).toBe(
    'page b, put large, page c, bookmark d, page e, page f31, page f40, put g, page h, synced i, page j, end ',
  );
});

it('a malformed page is an error', () => {
  for (const data of [undefined, 'AAAA']) expect(() => listedPageOf(data, KeySpace.root)).toThrow('malformed');
});

it('a mirror gets the same entries from pages as from puts', async () => {
  const { baseUrl, nextSink } = await start();
  const store = connect(baseUrl);
  onTestFinished(() => store.close());
  const cursor = Buffer.of(cursorVersions.listing, 0).toString('base64url');
  const puts = [put('ü/'), put('ü/a', 0), put('ü/\ufffd🚢', 2, 'text/csv'), put(Buffer.of(...Buffer.from('ü/'), 0xff))];
  const open = async (send: (sink: WatchSink, change: Change) => void) => {
    const opening = store.namespace('ü/').mirror('');
    const sink = await nextSink();
    for (const change of puts) send(sink, change);
    sink.synced('c1');
    return opening;
  };
  const paged = await open((sink, change) => sink.listed?.(change, onePartition, () => cursor));
  const plain = await open((sink, change) => sink.event(change, onePartition, cursor));
  expect(paged.size).toBe(3);
  expect(JSON.stringify(paged)).toBe(JSON.stringify(plain));
  expect([...plain.keys()].map((key) => paged.get(key)?.value.buffer.byteLength)).toEqual([0, 2, 1]);
});
