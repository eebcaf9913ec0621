/** Stale reads through a node that is catching up, on whole simulated nodes. */
import { expect, test } from 'vitest';
import { readWhileCatchingUp } from './replaying-world.ts';

test.each([
  ['replays the log', { appendBytesMax: 1024, inflightBytesMax: 1024 }],
  ['gets a snapshot', { logKeepEntries: 4, logKeepBytes: 1024, logBytesMax: 2048, compactEntriesMin: 4 }],
])('a node that %s passes stale reads on, and serves them itself afterwards', async (_, raft) => {
  expect(await readWhileCatchingUp({ raft })).toEqual(['found at a peer', 'found locally']);
});
