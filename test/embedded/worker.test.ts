/** The program of the node's thread, run in this thread and with a fake node. */
import { EventEmitter } from 'node:events';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { claimDirectory } from '../../src/embedded/directory.ts';
import type { FromNode, ThreadData } from '../../src/embedded/messages.ts';
import { skipWithout } from '../system.ts';
import { announceHost, pinnedDirectory, replaceLog } from './store-files.ts';

beforeEach(() => {
  skipWithout('Unix sockets');
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  vi.spyOn(process, 'exit').mockReturnValue(undefined as never);
});
afterEach(() => void vi.useRealTimers());

/** Returns what the thread tells its store, which stops it once it is ready. `whileStarting` runs as the node starts. */
async function messagesOf(data: ThreadData, whileStarting = (): void => undefined): Promise<string[]> {
  const told: string[] = [];
  const parentPort = Object.assign(new EventEmitter(), { postMessage: ({ type }: FromNode) => told.push(type) });
  const never = new Promise(() => undefined);
  const startEmbeddedNode = () => ({
    ready: new Promise(setImmediate).then(whileStarting),
    failed: never,
    wanted: never,
    accept: () => undefined,
    disconnect: () => undefined,
    close: () => undefined,
  });
  vi.resetModules();
  vi.doMock('node:worker_threads', () => ({ parentPort, workerData: { ...data, exited: new Int32Array(1) } }));
  vi.doMock('../../src/embedded/node.ts', () => ({ loadNode: () => undefined, startEmbeddedNode }));
  const { runThread } = await import('../../src/embedded/worker.ts');
  await runThread({ onReady: () => parentPort.emit('message', { type: 'stop' }) });
  return told;
}

const takeover = { role: 'shared', isTakeover: true } as const;

it('serves the store that it takes over', async () => {
  expect(await messagesOf({ ...takeover, ...pinnedDirectory() })).toEqual(['claimed', 'ready']);
});

it('does not serve a directory that was replaced while the node started', async () => {
  const store = pinnedDirectory();
  const messages = await messagesOf({ ...takeover, ...store }, () => replaceLog(store.directory));
  expect(messages).toEqual(['claimed', 'failed']);
});

it('resigns as a chosen successor if another store has got the lock first', async () => {
  const store = pinnedDirectory();
  const claimed = await claimDirectory(store.directory);
  onTestFinished(() => claimed.release());
  announceHost(store.directory);
  expect(await messagesOf({ ...takeover, ...store, predecessor: 'host-gone.sock' })).toEqual(['resigned']);
});
