/** An output keeps whole lines in order, bounds its memory, and accounts for every line that it drops. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Output } from '../../src/base/output.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout'] }));
afterEach(() => void vi.useRealTimers());

/** The device takes `freeBytes`, and then fails with `code`. */
function outputOn(code: string, freeBytes: number) {
  const device = { freeBytes, text: '' };
  const output = new Output((bytes) => {
    if (device.freeBytes === 0) throw Object.assign(new Error(code), { code });
    const taken = bytes.subarray(0, Math.min(bytes.length, device.freeBytes));
    device.freeBytes -= taken.length;
    device.text += Buffer.from(taken).toString();
    return taken.length;
  });
  return { device, output };
}

const report = (dropped: number): string => `flotilla: the output has recovered; dropped ${dropped} lines\n`;

test('a short stall loses nothing', () => {
  const { device, output } = outputOn('EAGAIN', 6);
  for (const line of ['one\n', 'two\n', 'three\n']) output.write(line);
  expect(device.text).toBe('one\ntw');
  device.freeBytes = Infinity;
  vi.runAllTimers();
  expect([device.text, output.dropped]).toEqual(['one\ntwo\nthree\n', 0]);
});

test('a long stall keeps the first line and the newest 1 MiB, and is reported once', () => {
  const { device, output } = outputOn('EAGAIN', 1);
  const lines = Array.from({ length: 1030 }, (_, index) => `${String(index).padEnd(1023)}\n`);
  for (const line of lines) output.write(line);
  device.freeBytes = Infinity;
  output.write('after\n');
  expect([device.text, output.dropped]).toEqual([[...lines.toSpliced(1, 6), report(6), 'after\n'].join(''), 6]);
});

test.each(['ENOSPC', 'EPIPE', 'EIO'])('after %s lines are dropped at once, but none is torn', (code) => {
  const { device, output } = outputOn(code, 2);
  for (const line of ['one\n', 'two\n', 'three\n']) output.write(line);
  vi.advanceTimersByTime(1000);
  expect(output.dropped).toBe(2);
  device.freeBytes = Infinity;
  vi.runAllTimers();
  expect(device.text).toBe(`one\n${report(2)}`);
});

test('a healthy output takes a line that is larger than the buffer', () => {
  const { device, output } = outputOn('EAGAIN', Infinity);
  output.write('x'.repeat(2_000_000));
  expect(device.text).toHaveLength(2_000_000);
});
