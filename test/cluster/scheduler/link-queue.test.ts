/** Who gets the places of a full link to a peer. */
import { expect, test } from 'vitest';
import { LinkQueue, type LeaveLink, type LinkRequest } from '../../../src/cluster/scheduler/link-queue.ts';
import { Pace } from '../../../src/cluster/scheduler/pace.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { VirtualClock } from '../virtual-clock.ts';

const limits = { requestsMax: 256, peerQueueBytesMax: 256 * 1024 };

function from(client: string, more: Partial<LinkRequest> = {}): LinkRequest {
  return { peer: 'n1' as NodeId, account: { owner: 'token', client, connection: '' }, bytes: 0, ...more };
}

function start() {
  const clock = new VirtualClock();
  const links = new LinkQueue({ clock, pace: new Pace({ clock, schedule: () => undefined }), limits });
  /** Takes places until the link gives no more. */
  const fill = (requestOf: (n: number) => LinkRequest): LeaveLink[] => {
    const places: LeaveLink[] = [];
    for (let place; (place = links.maybeTake(requestOf(places.length)));) places.push(place);
    return places;
  };
  return { clock, links, fill };
}

test('a heavy caller leaves places to a light one, and takes none of another link', () => {
  const { links, fill } = start();
  expect(fill(() => from('heavy'))).toHaveLength(192 + 16);
  expect(links.maybeTake(from('light'))).toBeDefined();
  expect(links.maybeTake(from('heavy', { peer: 'n2' as NodeId }))).toBeDefined();
});

test('a crowd of light callers leaves an eighth of the link to the calls that take no place', () => {
  expect(start().fill((n) => from(`client ${n}`))).toHaveLength(224);
});

test('writes do not fill the send queue', () => {
  const bytes = 4096;
  expect(start().fill(() => from('heavy', { bytes })).length * bytes).toBeLessThan(limits.peerQueueBytesMax);
});

test('two heavy callers share the places that become free, whichever came first', async () => {
  const { clock, links, fill } = start();
  const places = fill(() => from('first'));
  const started: string[] = [];
  for (const client of ['first', 'second']) {
    for (let n = 0; n < 100; n += 1)
      void links.wait(from(client), clock.monotonicMs() + 5000).then(() => started.push(client));
  }
  for (const leave of places.slice(0, 64)) leave();
  await clock.advance(0);
  expect(started.filter((client) => client === 'second')).toHaveLength(32);
});

test('a request that gets no place is refused before its deadline', async () => {
  const { clock, links, fill } = start();
  fill(() => from('heavy'));
  const { outcome, tookMs } = await clock.until(links.wait(from('heavy'), clock.monotonicMs() + 800), 800);
  expect([outcome, tookMs]).toEqual([expect.stringContaining('this caller has used its share'), 700]);
  expect(links.readings()).toMatchObject({ waiting: 0, refused: 1 });
});
