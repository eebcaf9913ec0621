/** The model of costs. `neighbours.long-simulated.test.ts` runs every load beside a neighbour. */
import { expect, test } from 'vitest';
import { defaults } from '../../src/config/config.ts';
import type { LeaseId } from '../../src/core/kv/leases.ts';
import { workOf } from '../../src/server/http/server/request-work.ts';
import { calls, type Call } from '../tools/simulator/neighbours/calls.ts';
import { keysOf } from '../tools/simulator/neighbours/loads.ts';
import { poolThreads, Processor } from '../tools/simulator/world/machine/processor.ts';
import { SimScheduler } from '../tools/simulator/world/scheduler.ts';

function processorOn(scheduler: SimScheduler): Processor {
  return new Processor({ scheduler, setting: { rate: 1, wallOffsetMs: 0 }, deliver: (event) => event() });
}

test('timers, input and immediates wait for a busy processor, and immediates run after pending input', async () => {
  const scheduler = new SimScheduler();
  const processor = processorOn(scheduler);
  const ran: string[] = [];
  const work = (name: string) => () => {
    ran.push(`${name} at ${Math.round(scheduler.now())}`);
    // What a promise callback spends counts too.
    void Promise.resolve().then(() => processor.spend(10));
  };
  processor.clock.after(1, work('timer'));
  scheduler.after(2, () => processor.schedule(work('immediate')));
  scheduler.after(3, () => processor.input(work('input')));
  await scheduler.runUntil(100);
  expect(ran).toEqual(['timer at 1', 'input at 11', 'immediate at 21']);
});

test('work waits for a free pool thread', async () => {
  const scheduler = new SimScheduler();
  const processor = processorOn(scheduler);
  for (let thread = 0; thread < poolThreads; thread += 1) void processor.onThread(10);
  const endedAt = processor.onThread(1).then(() => Math.round(scheduler.now()));
  await scheduler.runUntil(100);
  expect(await endedAt).toBe(11);
});

const lease = {} as LeaseId;

test.each<[string, string, number, Call]>([
  ['GET', '/v1/kv/a', 0, calls.get('a')],
  ['PUT', '/v1/kv/a', 256, calls.set('a')],
  ['PUT', '/v1/kv/a', 1_000_000, calls.set('a', Buffer.alloc(1_000_000))],
  ['POST', '/v1/batch', 25_600, calls.batch(keysOf('a', 100))],
  ['GET', '/v1/kv?prefix=a&limit=3000', 0, calls.scan('a', 3000)],
  ['GET', '/v1/count?prefix=a', 0, calls.count('a')],
  ['DELETE', '/v1/kv?prefix=a', 0, calls.deletePrefix('a')],
  ['POST', '/v1/leases', 20, calls.grant(1000)],
  ['POST', '/v1/leases/1/keepalive', 0, calls.renew(lease)],
  ['DELETE', '/v1/leases/1', 0, calls.revoke(lease)],
  ['GET', '/v1/watch?prefix=a&initial=true', 0, calls.mirror('a')],
])('a simulated call has the work that the HTTP server estimates: %s %s, %i bytes', (method, url, bytes, call) => {
  const head = { method, url, httpVersion: '1.1', headers: { 'content-length': String(bytes) }, complete: true };
  expect(call.work).toEqual(workOf(head, defaults.limits));
});
