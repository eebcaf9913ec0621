import { expect, test } from 'vitest';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { Homes } from '../../../../src/server/service/leases/homes.ts';
import type { LeaseRecordsRead } from '../../../../src/server/service/leases/partitions.ts';
import { refusal } from '../../../../src/server/service/refusal.ts';
import { noLeader, scriptedPorts } from '../scripted-ports.ts';

/** The node leads two of three partitions. `grant` returns the homes that it has tried. */
function startHomes() {
  const partitions = () => [1, 2, 3] as PartitionId[];
  const homes = new Homes(scriptedPorts(() => noLeader, { partitions, leads: (home) => home !== 3 }));
  return async function grant(isRefused = false): Promise<number[]> {
    const tried: number[] = [];
    await homes.grant(5000, (home) => {
      tried.push(home);
      return Promise.resolve(
        isRefused ? refusal('no_leader', 'none') : ({ type: 'records' } as unknown as LeaseRecordsRead),
      );
    });
    return tried;
  };
}

test('the partitions that the node leads take turns, and up to 64 concurrent grants share a turn', async () => {
  const grant = startHomes();
  expect([await grant(), await grant()]).toEqual([[1], [2]]);
  const concurrent = await Promise.all(Array.from({ length: 65 }, () => grant()));
  expect(concurrent.flat()).toEqual([...Array<number>(64).fill(1), 2]);
  expect(await grant()).toEqual([1]);
});

test('a refused grant tries different homes, also when all of them have just failed', async () => {
  const grant = startHomes();
  expect(new Set(await grant(true)).size).toBe(3);
  expect(new Set(await grant(true)).size).toBe(3);
});
