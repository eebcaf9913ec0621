/** The time limit of a backup. */
import { expect, test } from 'vitest';
import { sleep } from '../../../src/base/clock.ts';
import { defaults } from '../../../src/config/config.ts';
import { RunningBackup, type RunningBackupOptions } from '../../../src/server/service/backup/running-backup.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';

const hourMs = 3_600_000;

test.each([
  ['ends with the default limit', defaults.backup.timeoutMs, undefined],
  ["fails at an operator's limit", 5 * hourMs, 'It exceeded backup.timeoutMs (18000000 ms).'],
])('a backup that advances for ten hours %s', async (_what, timeoutMs, failure) => {
  const clock = new VirtualClock();
  let pages = 0;
  const page = async () => {
    await sleep(clock, hourMs);
    pages += 1;
    return { type: 'page', records: [], expired: 1, leased: 0, next: pages < 10 ? Buffer.of(pages) : null };
  };
  const backup = new RunningBackup({
    cut: { page, release: () => undefined },
    header: {},
    counts: [{ partition: 1, keys: 10 }],
    authorize: () => undefined,
    clock,
    limits: { ...defaults.backup, timeoutMs },
  } as unknown as RunningBackupOptions);
  const read = async (): Promise<void> => {
    for await (const _ of backup.batches) continue;
    backup.succeed();
  };
  read().catch(() => undefined);
  for (let hour = 0; hour <= 10; hour += 1) await clock.advance(hourMs);
  expect(await backup.ended).toBe(failure);
});
