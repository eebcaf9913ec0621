/** A call that takes a stream owns it: its failure is the call's error, and it is released however the call ends. */
import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PassThrough, Readable } from 'node:stream';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { applyIncrements, describeBackup } from '../../../src/archive/backup.ts';
import { connect, type BackupSource, type Store } from '../../../src/client/connect.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { all } from '../support/intercepted.ts';
import { useTemporaryStore } from '../support/temporary-store.ts';

let store: Store;
useTemporaryStore((opened) => (store = opened));

const missing = (): Readable => createReadStream(new URL('no-such-backup', import.meta.url));
const closed = (stream: Readable): Promise<unknown> => new Promise((resolve) => stream.once('close', resolve));

async function unreachableStore(): Promise<Store> {
  const [port] = await freePorts(1);
  const unreachable = connect(`127.0.0.1:${port}`, { failFast: true });
  onTestFinished(() => unreachable.close());
  return unreachable;
}

const readers: Record<string, (source: BackupSource) => Promise<unknown>> = {
  restore: (source) => store.restore(source),
  describeBackup,
  'applyIncrements, as the base': (source) => all(applyIncrements(source, [])),
  'applyIncrements, as an increment': (source) => all(applyIncrements(Buffer.alloc(0), [source])),
  'applyIncrements in a restore': (source) => store.restore(applyIncrements(source, [])),
};

describe.each(Object.entries(readers))('%s', (_, read) => {
  it('rejects for a missing file, and changes nothing', async () => {
    await expect(read(missing())).rejects.toMatchObject({ code: 'ENOENT' });
    expect(await store.count()).toBe(0);
  });

  it.each([
    ['a path', 'backup.ndjson.gz'],
    ['null', null],
    ['text', ['{}']],
  ])('refuses %s', async (_, source) => {
    await expect(read(source as never)).rejects.toMatchObject({ code: 'invalid_argument' });
  });

  it('refuses a promise, which may reject later', async () => {
    const source = Promise.reject(new Error('no such file'));
    await expect(read(source as never)).rejects.toMatchObject({ code: 'invalid_argument' });
  });
});

describe('a restore that fails by itself', () => {
  it.each([
    ['aborted', { signal: AbortSignal.abort() }],
    ['invalid_argument', { credentials: 'yes' }],
  ])('with %s outlasts the later failure of its source', async (code, options) => {
    const source = missing();
    const isClosed = closed(source);
    await expect(store.restore(source, options as never)).rejects.toMatchObject({ code });
    expect(source.destroyed).toBe(true);
    await isClosed;
  });

  it('releases its source if the store is closing', async () => {
    const unreachable = await unreachableStore();
    const closing = unreachable.close({ drainMs: 10_000 });
    const source = new PassThrough();
    await expect(unreachable.restore(source)).rejects.toMatchObject({ code: 'closed' });
    expect(source.destroyed).toBe(true);
    await closing;
  });

  it('releases each kind of source', async () => {
    const unreachable = await unreachableStore();
    const stream = new PassThrough();
    const cancel = vi.fn();
    const generator = (function* () {
      yield Buffer.from('backup');
    })();
    const base = new PassThrough();
    const increment = new PassThrough();
    for (const source of [stream, new ReadableStream({ cancel }), generator, applyIncrements(base, [increment])]) {
      await expect(unreachable.restore(source)).rejects.toMatchObject({ code: 'unreachable' });
    }
    expect([stream.destroyed, base.destroyed, increment.destroyed]).toEqual([true, true, true]);
    expect([cancel.mock.calls.length, generator.next().done]).toEqual([1, true]);
  });

  it('releases a source on which its upload is waiting', async () => {
    const stop = new AbortController();
    const source = new Readable({ read: () => stop.abort() });
    await expect(store.restore(source, { signal: stop.signal })).rejects.toMatchObject({ code: 'aborted' });
    expect(source.destroyed).toBe(true);
  });

  it('lets a server respond to the request that it was to read', async () => {
    const unreachable = await unreachableStore();
    const server = createServer((request, response) => {
      unreachable.restore(request).catch(() => response.end('failed'));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => server.close().closeAllConnections());
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    expect(await (await fetch(url, { method: 'POST', body: 'backup' })).text()).toBe('failed');
  });
});

describe('applyIncrements', () => {
  it('keeps the failure of a source until it is iterated', async () => {
    const base = missing();
    const whole = applyIncrements(base, []);
    await closed(base);
    await expect(all(whole)).rejects.toMatchObject({ code: 'ENOENT' });
  });

  it('releases the other sources if one is not an increment', async () => {
    const base = new PassThrough();
    const later = new PassThrough();
    const whole = applyIncrements(base, [Buffer.from('no increment'), later]);
    await expect(all(whole)).rejects.toMatchObject({ code: 'invalid_backup' });
    expect([base.destroyed, later.destroyed]).toEqual([true, true]);
  });

  it('releases its sources if the list of increments fails, or is no list', async () => {
    const streams = [new PassThrough(), new PassThrough(), new PassThrough(), new PassThrough()] as const;
    function* failing(): Generator<Readable> {
      yield streams[1];
      throw new Error('no listing');
    }
    await expect(all(applyIncrements(streams[0], failing()))).rejects.toThrow('no listing');
    await expect(all(applyIncrements(streams[2], streams[3] as never))).rejects.toThrow('as an array');
    expect(streams.map(({ destroyed }) => destroyed)).toEqual([true, true, true, true]);
  });
});
