/** The lines of a streamed response, however it is cut into chunks and however slowly it is read. */
import { PassThrough } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { BodyReader } from '../../../src/client/http/body-reader.ts';

function start() {
  const body = new PassThrough();
  return { body, reader: new BodyReader(body) };
}

test('yields each complete line once', async () => {
  const line = fc.string({ unit: fc.constantFrom('a', 'é', '🚢', '\r'), maxLength: 5 });
  const cuts = fc.array(fc.tuple(fc.integer({ min: 1, max: 12 }), fc.boolean()));
  await fc.assert(
    fc.property(fc.array(line), line, cuts, async (lines, unfinished, steps) => {
      const { body, reader } = start();
      const read: string[] = [];
      const reading = (async () => {
        for await (const one of reader.lines()) read.push(one);
      })();
      let bytes = Buffer.from([...lines, unfinished].join('\n'));
      for (const [length, pauses] of steps) {
        body.write(bytes.subarray(0, length));
        bytes = bytes.subarray(length);
        if (pauses) await setImmediate();
      }
      body.end(bytes);
      await reading;
      expect([read, reader.broken]).toEqual([lines, undefined]);
    }),
  );
});

test('leaves the body in the stream while the consumer is busy', async () => {
  const { body, reader } = start();
  const chunks = reader.chunks(60_000);
  for (let count = 0; count < 100; count += 1) body.write(Buffer.alloc(10_000));
  body.end();
  let bytes = (await chunks.next()).value?.length ?? 0;
  await setImmediate();
  expect(body.readableLength + body.writableLength).toBeGreaterThan(900_000);
  for await (const chunk of chunks) bytes += chunk.length;
  expect(bytes).toBe(1_000_000);
});

test('ends after silence during a read, and not after silence between reads', async () => {
  const { body, reader } = start();
  const chunks = reader.chunks(5);
  body.write('a');
  await chunks.next();
  // This timer fires after the reader's.
  await new Promise((resolve) => setTimeout(resolve, 10));
  body.write('b');
  expect(String((await chunks.next()).value)).toBe('b');
  expect([(await chunks.next()).done, reader.broken]).toEqual([true, 'no data received for 5 ms']);
});
