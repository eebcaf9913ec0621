/** A worker's view of a shard loses no job, however events and scans interleave. */
import { expect, it } from 'vitest';
import type { Page, ScanEntry, WatchChange } from '../../../src/client/connect.ts';
import { Backlog } from '../../../src/libraries/queue/worker/backlog.ts';
import { ShardKeys } from '../../../src/libraries/queue/jobs/layout.ts';

it('loses no job when a burst of earlier ones overflows it during a scan', async () => {
  const backlog = new Backlog();
  const stored: ScanEntry[] = [];
  const store = (dueAtMs: number): ScanEntry => {
    const entry = { keyText: new ShardKeys('q', 0).waiting('id', dueAtMs), etag: '', text: () => '{}' } as ScanEntry;
    stored.push(entry);
    return entry;
  };
  const pageAfter = (after: string): Page => {
    const rest = stored.filter(({ keyText }) => keyText > after).sort((a, b) => (a.keyText < b.keyText ? -1 : 1));
    return { entries: rest.slice(0, 10), cursor: rest.length > 10 ? 'more' : undefined };
  };
  const taken = new Set<string>();
  const takeAll = () => backlog.candidates.splice(0).forEach(({ key }) => taken.add(key));

  for (let n = 0; n < 30; n += 1) store(1000 + n);
  await backlog.load(true, (after) => Promise.resolve(pageAfter(after)));
  await backlog.load(false, (after) => {
    const page = pageAfter(after);
    for (let n = 0; n < 295; n += 1) backlog.apply({ ...store(n), type: 'put' } as unknown as WatchChange);
    takeAll();
    return Promise.resolve(page);
  });
  takeAll();
  while (backlog.isShort) await backlog.load(false, (after) => Promise.resolve(pageAfter(after))).then(takeAll);
  expect(taken.size).toBe(325);
});
