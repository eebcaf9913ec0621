/** When a view's lookup may skip the verification of its tables. */
import { expect, test } from 'vitest';
import { Scratch } from '../../../src/base/bytes.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { DatabaseSnapshot } from '../../../src/storage/database.ts';
import { encodeValue } from '../../../src/storage/format/value-record.ts';
import { OverlaidView } from '../../../src/storage/state/state-view.ts';

const place = { partition: 1 as PartitionId, area: 0 } as const;
const key = Buffer.from('k');
const version = (revision: number, expiresAt = 0) => ({
  value: key,
  contentType: '',
  revision,
  generation: 1,
  expiresAt,
});

test.each([
  ['its current version', version(5), version(5), 0],
  ['an older version', version(4), version(5), 1],
  ['an older TTL', version(5, 100), version(5, 200), 1],
  ['no record', undefined, version(5), 1],
  ['a key that is not cached', version(5), undefined, 1],
])('finding %s', async (_, found, current, verifications) => {
  const stored = found && encodeValue(new Scratch(), place.partition, place.area, key, found).value;
  let verified = 0;
  const get = () => {
    verified += 1;
    return stored;
  };
  const snapshot = { get, getUnverified: () => stored } as unknown as DatabaseSnapshot;
  const view = new OverlaidView(
    { snapshot, partition: place.partition, onClose: () => undefined, onCorruption: () => undefined },
    { place, values: [], attachments: new Map(), hasLeases: false, cachedHeader: () => current },
  );
  const [value] = await view.lookUp([key], 1000);
  expect([value?.record.revision, verified]).toEqual([found?.revision, verifications]);
});
