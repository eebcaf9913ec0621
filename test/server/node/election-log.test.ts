import { expect, test } from 'vitest';
import { silentLogger } from '../../../src/base/logger.ts';
import type { LeaderHint, PartitionId } from '../../../src/core/ports/ids.ts';
import { ElectionLog } from '../../../src/server/node/election-log.ts';

test('the first elections of a period get a line each, and the others a summary', () => {
  const lines: unknown[] = [];
  const timers = new Set<() => void>();
  const log = new ElectionLog({
    logger: { ...silentLogger, info: (fields: unknown) => void lines.push(fields) },
    clock: { after: (_, callback) => (timers.add(callback), () => void timers.delete(callback)) },
  });
  const elect = (partition: number): void =>
    log.record(partition as PartitionId, { nodeId: `n${partition % 2}`, term: 7 } as LeaderHint);
  for (let partition = 0; partition < 1001; partition += 1) elect(partition);
  expect(lines.splice(0)).toHaveLength(20);
  for (const fire of timers) fire();
  elect(3);
  log.flush();
  expect(lines).toEqual([
    { elections: 981, leaders: { n0: 491, n1: 490 } },
    { partition: 3, leader: 'n1', term: 7 },
  ]);
  expect(timers.size).toBe(0);
});
