import { expect, it, onTestFinished, vi } from 'vitest';
import { usableHeaders } from '../../../src/client/calls/trace-headers.ts';

it('sends numbers and booleans as text, and omits a header without a value in silence', () => {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  const given = { traceparent: undefined, tracestate: null, 'x-b3-sampled': 1, 'x-debug': true, 'x-id': 7n };
  expect(usableHeaders(given)).toEqual({ 'x-b3-sampled': '1', 'x-debug': 'true', 'x-id': '7' });
  expect(warn).not.toHaveBeenCalled();
});
