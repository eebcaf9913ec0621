import { expect, test } from 'vitest';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { TimePosition } from '../../../src/core/ports/storage.ts';
import type { Database } from '../../../src/storage/database.ts';
import { timedKey } from '../../../src/storage/format/keys.ts';
import { decodeTimedKey } from '../../../src/storage/format/sealing.ts';
import { readTimeOrder } from '../../../src/storage/state/time-order.ts';

test('rows that are deleted during the scan leave no gap before the staged ones', async () => {
  const [place, prefix, name] = [{ partition: 1 as PartitionId, area: 0 } as const, Buffer.of(1), Buffer.from('n')];
  const live = new Set([1, 2, 3, 4, 9]);
  async function* scan({ from }: { readonly from: Buffer }) {
    for (const at of [1, 2, 3, 4]) {
      const key = timedKey(place, prefix, at, name);
      if (at === 2) live.delete(1);
      if (key.compare(from) >= 0) yield await Promise.resolve([key, Buffer.alloc(0)]);
    }
  }
  const found = await readTimeOrder<TimePosition>(
    {
      database: { scan } as unknown as Database,
      place,
      prefix,
      decode: (key) => decodeTimedKey(key, prefix, () => 'entry'),
      positionOf: (item) => item,
      isLive: ({ at }) => live.has(at),
      staged: () => [{ at: 9, name }],
    },
    { after: undefined, through: Infinity, limit: 2 },
  );
  expect(found.map(({ at }) => at)).toEqual([2, 3]);
});
