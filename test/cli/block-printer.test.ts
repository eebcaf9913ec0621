/** The output of a listing is written in blocks, without delaying a line or hiding the end of its reader. */
import { expect, it, vi } from 'vitest';
import { BlockPrinter } from '../../src/cli/keys/block-printer.ts';

it('prints the lines of one turn with one write, byte for byte, without being flushed', async () => {
  const print = vi.fn<(block: string | Uint8Array) => Promise<boolean>>().mockResolvedValue(true);
  const output = new BlockPrinter(print);
  for (const line of ['é\n', Buffer.of(0xff, 0x0a), 'z\n']) output.add(line);
  await expect.poll(() => print.mock.calls).toEqual([[Buffer.from('c3a90aff0a7a0a', 'hex')]]);
  expect([output.mustWait, await output.flush(), print.mock.calls.length]).toEqual([false, true, 1]);
});

it('makes its caller wait after 64 KiB, even if they came in several turns', async () => {
  const print = vi.fn<() => Promise<boolean>>(() => new Promise(() => undefined));
  const output = new BlockPrinter(print);
  output.add('x'.repeat(40_000));
  await expect.poll(() => print).toHaveBeenCalled();
  output.add('x'.repeat(40_000));
  expect(output.mustWait).toBe(true);
});

it.each([
  ['has gone', () => Promise.resolve(false), { value: false }],
  ['has failed', () => Promise.reject(new Error('full')), { reason: new Error('full') }],
])('reports that its reader %s, and writes nothing more', async (_, end, outcome) => {
  const print = vi.fn<() => Promise<boolean>>(end);
  const output = new BlockPrinter(print);
  output.add('a\n');
  await expect.poll(() => output.mustWait).toBe(true);
  output.add('b\n');
  expect(await Promise.allSettled([output.flush()])).toMatchObject([outcome]);
  expect(print).toHaveBeenCalledOnce();
});
