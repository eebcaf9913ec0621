/** The attempts that prepare one branch of a transaction at a time. */
import { expect, test } from 'vitest';
import { anyCommand } from '../../../../src/core/kv/commands/table.ts';
import { runEitherBranch } from '../../../../src/server/service/transactions/one-branch.ts';
import type { LocalRanges } from '../../../../src/server/service/transactions/ranges.ts';
import { get } from '../../../core/kv/partition.ts';
import { done, p1 } from '../scripted-ports.ts';

test('an attempt with one branch locks the keys of both', async () => {
  const [then, otherwise] = [
    [get('a'), get('b')],
    [get('c'), get('d')],
  ];
  const transaction = { type: 'transaction', compare: [], then, otherwise } as const;
  const shares = [{ partition: p1, transaction, positions: { then: [0, 1], otherwise: [0, 1] } }];
  const whole = { shares, localRanges: {} as LocalRanges, dedup: undefined, deadlineAt: Infinity };
  const attempts: string[] = [];
  await runEitherBranch(whole, ({ shares: [share], onlyBranch = 'both' }) => {
    const keys = anyCommand.keys(share!.transaction).map((key) => Buffer.from(key).toString());
    attempts.push(`${onlyBranch}: ${keys.toSorted().join()}`);
    return Promise.resolve(done({ type: 'result_too_large' }));
  });
  expect(attempts).toEqual(['both: a,b,c,d', 'then: a,b,c,d', 'otherwise: a,b,c,d']);
});
