/** The id of a snapshot. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import { formatInstant, parseInstant, type Instant } from '../../../../src/server/service/snapshots/instant.ts';

const key = fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes));
const count = fc.maxSafeNat();
const part = fc.record({
  partition: fc.nat(5000).map((id) => id as PartitionId),
  splits: fc.nat(12),
  position: fc.record({ generation: count, index: count, logTime: count }),
  holder: fc.constantFrom(undefined, 'n1' as NodeId, 'storage-node-2' as NodeId),
});
const instants: fc.Arbitrary<Instant> = fc.record({
  name: fc.stringMatching(/^[0-9a-f]{32}$/),
  bounds: fc.record({ from: key, to: fc.option(key, { nil: undefined }) }),
  parts: fc.uniqueArray(part, { minLength: 1, selector: ({ partition }) => partition }),
});

test('an id is safe in a URL, and gives its instant back in its own cluster only', async () => {
  await fc.assert(
    fc.property(instants, (instant) => {
      const id = formatInstant(instant, 'cluster');
      expect(id).toMatch(/^[\w-]+$/);
      expect(parseInstant(id, 'cluster')).toEqual(instant);
      expect(parseInstant(id, 'another')).toBeUndefined();
    }),
  );
});

test('an id that is changed or cut short is refused', async () => {
  await fc.assert(
    fc.property(instants, fc.nat(), fc.string({ maxLength: 2 }), (instant, place, inserted) => {
      const id = formatInstant(instant, 'cluster');
      const at = place % id.length;
      const changed = id.slice(0, at) + inserted + id.slice(at + 1);
      if (changed !== id) expect(parseInstant(changed, 'cluster')).toBeUndefined();
      expect(parseInstant(id.slice(0, at), 'cluster')).toBeUndefined();
    }),
  );
});

test('an id shows neither its prefix nor a node', () => {
  const position = { generation: 1, index: 1, logTime: 1 };
  const parts = [{ partition: 1 as PartitionId, splits: 0, position, holder: 'storage-node-2' as NodeId }];
  const id = formatInstant(
    { name: '0'.repeat(32), bounds: { from: Buffer.from('tenant/7/'), to: undefined }, parts },
    'c',
  );
  expect(Buffer.from(id, 'base64url').toString('latin1')).not.toMatch(/tenant|storage/);
});
