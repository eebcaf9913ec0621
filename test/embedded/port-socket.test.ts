import { once } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { MessageChannel } from 'node:worker_threads';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { PortSocket } from '../../src/embedded/port-socket.ts';

function pair(): [PortSocket, PortSocket] {
  const { port1, port2 } = new MessageChannel();
  return [new PortSocket(port1, { allowHalfOpen: false }), new PortSocket(port2, { allowHalfOpen: true })];
}

it('delivers writes of any size in order, even if the writer closes at once', async () => {
  const sizes = fc.array(fc.oneof(fc.nat(10), fc.nat(600_000)), { maxLength: 8 });
  const property = fc.property(sizes, async (lengths) => {
    const [writer, reader] = pair();
    const chunks = lengths.map((length, index) => Buffer.alloc(length, index));
    for (const chunk of chunks) writer.write(chunk);
    writer.destroySoon();
    expect((await buffer(reader)).equals(Buffer.concat(chunks))).toBe(true);
  });
  await fc.assert(property, { numRuns: 40 });
});

it.each([1, 20_000])('delivers %i repeats of strings in their encodings, alone and together', async (count) => {
  const [writer, reader] = pair();
  const writes = [
    ['ä€😀', 'utf8'],
    ['ä\xff\0', 'latin1'],
    ['ff80', 'hex'],
  ] as const;
  for (const isCorked of [false, true]) {
    if (isCorked) writer.cork();
    for (const [text, encoding] of writes) writer.write(text.repeat(count), encoding);
  }
  writer.end();
  const bytes = writes.map(([text, encoding]) => Buffer.from(text.repeat(count), encoding));
  expect((await buffer(reader)).equals(Buffer.concat([...bytes, ...bytes]))).toBe(true);
});

it('holds a writer back until the reader reads', async () => {
  const [writer, reader] = pair();
  const chunk = Buffer.alloc(200_000);
  for (let n = 0; n < 10; n += 1) writer.write(chunk);
  // A round trip, after which any report of the reader has arrived.
  await expect.poll(() => reader.readableLength).toBeGreaterThan(0);
  reader.write('ping');
  await once(writer, 'data');
  expect(reader.readableLength).toBe(2 * chunk.length);
  writer.end();
  expect(await buffer(reader)).toHaveLength(10 * chunk.length);
});

it('closes an idle end when the other is destroyed', async () => {
  const [idle, other] = pair();
  other.destroy();
  await once(idle, 'close');
  expect(idle.readableEnded).toBe(true);
});
