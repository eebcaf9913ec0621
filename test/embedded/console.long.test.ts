/** The requests that commands send to the host outside the client's pool. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { preloading, root, runNode, scratchDirectory, startModule, type Driven } from './application.ts';

const startPlain = (directory: string): Promise<Driven> =>
  startModule(`const store = await open(directory, { timeoutMs: 30000 }); await store.set('key', 'value')`, directory);

async function startConsole(directory: string, env = {}): Promise<string> {
  const { printed } = runNode([join(root, 'dist/flotilla.js'), 'console', '--data', directory], { env });
  await expect.poll(() => printed.stdout).toMatch(/\n$/);
  return `${printed.stdout.trim()}v1/kv/key`;
}

/** Pauses before an empty write to the host, as a busy machine may. The host responds and closes meanwhile. */
const slowWrites = `
  const { prototype } = require('net').Socket;
  const write = prototype._write;
  prototype._write = function (chunk, ...rest) {
    if (chunk.length === 0 && !this.server) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
    return write.call(this, chunk, ...rest);
  };`;

it('gets the response of a host that has already closed the connection', async () => {
  const directory = scratchDirectory();
  await startPlain(directory);
  const url = await startConsole(directory, preloading(slowWrites));
  for (const value of ['one', 'two', 'three']) {
    expect((await fetch(url, { method: 'PUT', body: value })).status).toBe(200);
    expect(await (await fetch(url)).text()).toBe(value);
  }
});

/** Gives the first N responses for a key `refused-N` the status of a host that is shutting down. */
const refusals = `
  const { prototype } = require('http').ClientRequest;
  const { emit } = prototype;
  const counts = {};
  prototype.emit = function (event, ...rest) {
    if (event === 'response') {
      const request = this.method + this.path;
      counts[request] = (counts[request] ?? 0) + 1;
      if (counts[request] <= Number(this.path.split('refused-')[1])) rest[0].statusCode = 503;
    }
    return emit.call(this, event, ...rest);
  };`;

it('repeats a read that the host refuses with 503, but not a write, and not forever', async () => {
  const directory = scratchDirectory();
  await startPlain(directory);
  const url = await startConsole(directory, preloading(refusals));
  expect((await fetch(new URL('refused-2', url))).status).toBe(404);
  expect((await fetch(new URL('refused-100', url))).status).toBe(503);
  expect((await fetch(new URL('refused-1', url), { method: 'PUT', body: 'value' })).status).toBe(503);
});

it('fails no read while the application restarts, and waits with a write until there is a host', async () => {
  const directory = scratchDirectory();
  const first = await startPlain(directory);
  const url = await startConsole(directory);
  await first.kill();
  expect((await fetch(url, { method: 'PUT', body: 'value' })).status).toBe(200);

  const texts = new Set<string>();
  const restarted = new AbortController();
  const read = async (): Promise<void> => {
    for (; !restarted.signal.aborted; await sleep(10)) texts.add(await (await fetch(url)).text());
  };
  const restart = async (): Promise<unknown> => (await startPlain(directory)).ask('store.close()');
  await Promise.all([read(), read(), restart().finally(() => restarted.abort())]);
  expect([...texts]).toEqual(['value']);
});
