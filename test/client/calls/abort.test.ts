/** Node keeps a signal of `AbortSignal.any` or `AbortSignal.timeout` for as long as it has a listener. */
import { getEventListeners } from 'node:events';
import { expect, it, vi } from 'vitest';
import { onAbort } from '../../../src/client/abort.ts';

const listeners = (signal: AbortSignal): number => getEventListeners(signal, 'abort').length;

it('concurrent calls share one listener, which the last of them removes', () => {
  const { signal } = new AbortController();
  const [last, ...others] = Array.from({ length: 100 }, () => onAbort(signal, () => undefined));
  expect(listeners(signal)).toBe(1);
  for (const stop of others) stop();
  expect(listeners(signal)).toBe(1);
  last!();
  expect(listeners(signal)).toBe(0);
});

it('a call that stops listening twice does not affect a later call', () => {
  const controller = new AbortController();
  const [earlier, later] = [vi.fn(), vi.fn()];
  const stop = onAbort(controller.signal, earlier);
  stop();
  onAbort(controller.signal, later);
  stop();
  onAbort(controller.signal, () => undefined);
  expect(listeners(controller.signal)).toBe(1);
  controller.abort();
  expect([earlier.mock.calls.length, later.mock.calls.length, listeners(controller.signal)]).toEqual([0, 1, 0]);
});

it('a signal that has already aborted gets no listener', () => {
  const signal = AbortSignal.abort();
  onAbort(signal, () => undefined);
  expect(listeners(signal)).toBe(0);
});

it('accepts a stand-in that cannot remove listeners, as the argument check does', () => {
  const addEventListener = vi.fn();
  const signal = { aborted: false, addEventListener } as unknown as AbortSignal;
  for (let call = 0; call < 3; call += 1) onAbort(signal, () => undefined)();
  expect(addEventListener).toHaveBeenCalledOnce();
});
