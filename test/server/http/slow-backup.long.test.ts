/** A backup whose destination is slow, so that its reader pauses for longer than that of another response may. */
import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { expect, it, onTestFinished, vi } from 'vitest';
import { readBackup } from '../../../src/api/backup/reader.ts';
import { connect } from '../../../src/client/connect.ts';
import { record } from '../../api/backup/support.ts';
import { HttpConnection } from '../../../src/server/http/server/connection.ts';
import { startFront } from './start-front.ts';

/** More than the buffers of a connection hold. */
const value = randomBytes(500_000);
const records = Array.from({ length: 40 }, (_, at) => record(`key/${at}`, '', { value }));

async function pausedBackup(streamStallTimeoutMs: number) {
  const front = await startFront({ limits: { streamStallTimeoutMs, connectionCheckIntervalMs: 20 } });
  const store = connect(front.baseUrl);
  onTestFinished(() => store.close().then(() => front.close()));
  onTestFinished(() => void vi.restoreAllMocks());
  front.node.backups.records = records;
  const chunks = store.backup()[Symbol.asyncIterator]();
  const first = (await chunks.next()).value as Uint8Array;
  const resume = async () => readBackup([first, await buffer({ [Symbol.asyncIterator]: () => chunks })]);
  return { cuts: front.node.backups.open, resume };
}

it('outlasts the stall timeout of other responses', async () => {
  const { results } = vi.spyOn(HttpConnection.prototype, 'stalledMs').mock;
  const { cuts, resume } = await pausedBackup(500);
  await expect.poll(() => cuts.size === 0 || results.some((stall) => stall.value > 1000)).toBe(true);
  expect((await resume()).keys).toBe(records.length);
});

it('releases its cut in the end, and the error names the destination', async () => {
  const { cuts, resume } = await pausedBackup(50);
  await expect.poll(() => cuts.size).toBe(0);
  vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 900_000);
  await expect(resume()).rejects.toThrow(/waiting for its destination.*backup\.timeoutMs/);
});
