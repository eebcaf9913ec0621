/** A thin wire carries its rate in order, whatever the size of the writes. */
import { expect, test } from 'vitest';
import { SimScheduler } from '../../tools/simulator/world/scheduler.ts';
import { SimSocket } from '../../tools/simulator/world/sockets/sim-socket.ts';
import { Wire } from '../../tools/simulator/world/sockets/wire.ts';

test.each([10, 20_000])('20,000 bytes in writes of %i take two seconds at 10,000 bytes per second', async (size) => {
  const scheduler = new SimScheduler();
  const wire = new Wire(scheduler, () => 0);
  wire.bytesPerSecond = 10_000;
  const run = (event: () => void): void => event();
  const ignore = (): undefined => undefined;
  const options = { remoteAddress: '', wire, deliver: run, deliverLater: run, onWrite: ignore, onDestroyed: ignore };
  const [sender, receiver] = [1, 2].map(() => new SimSocket({ ...options, isBlocked: () => false }));
  SimSocket.connect(sender!, receiver!);
  const received: Buffer[] = [];
  receiver!.on('data', (bytes: Buffer) => received.push(bytes));
  const sent = Buffer.from(Array.from({ length: 20_000 }, (_, at) => at % 251));
  for (let at = 0; at < sent.length; at += size) sender!.write(sent.subarray(at, at + size));
  await scheduler.runUntil(1990);
  expect(Buffer.concat(received).length).toBeLessThan(sent.length);
  await scheduler.runUntil(2010);
  expect(Buffer.concat(received).equals(sent)).toBe(true);
});
