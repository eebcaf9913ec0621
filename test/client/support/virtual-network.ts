/** Scripted nodes on virtual time, so that a test can count round trips exactly. */
import { Duplex } from 'node:stream';
import { vi } from 'vitest';
import * as tls from '../../../src/client/http/tls.ts';
import type { StubResponse } from './stub-node.ts';

export interface VirtualRequest {
  /** The node's index, which is its port minus one. */
  readonly at: number;
  readonly path: string;
  /** The head and the body. */
  readonly text: string;
}

/** For `beforeEach`. */
export function useFakeTimersFromZero(): () => void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'Date'], now: 0 });
  vi.spyOn(performance, 'now').mockImplementation(() => Date.now());
  return () => {
    vi.restoreAllMocks();
    vi.useRealTimers();
  };
}

export async function settled<Result>(work: Promise<Result>): Promise<Result> {
  const state = { isSettled: false };
  void Promise.allSettled([work]).then(() => (state.isSettled = true));
  await vi.advanceTimersByTimeAsync(0);
  while (!state.isSettled) await vi.advanceTimersToNextTimerAsync();
  return work;
}

/** Serves the stores that are created from now on. Returns the growing list of their requests. */
export function serveVirtually(
  respond: (request: VirtualRequest) => StubResponse & { readonly clusterId: string; readonly afterMs: number },
): VirtualRequest[] {
  const requests: VirtualRequest[] = [];
  const dial: tls.Dial = ({ port }, onBytes) => {
    const at = port - 1;
    const socket = new Duplex({
      read: () => undefined,
      writev(chunks, done) {
        const text = chunks.map(({ chunk }) => String(chunk)).join('');
        const path = text.split(' ')[1]!;
        requests.push({ at, path, text });
        const { status, headers, body = '', clusterId, afterMs } = respond({ at, path, text });
        const all = { ...headers, 'Flotilla-Cluster': clusterId, 'Content-Length': body.length };
        const head = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
        setTimeout(onBytes, afterMs, Buffer.from(`HTTP/1.1 ${status} X\r\n${head.join('')}\r\n${body}`));
        done();
      },
    });
    return Object.assign(socket, { ref: () => socket, unref: () => socket }) as never;
  };
  vi.spyOn(tls, 'createTransport').mockReturnValue({ dial });
  return requests;
}
