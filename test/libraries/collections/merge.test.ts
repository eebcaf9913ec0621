/** The merge of an update into stored JSON, for any values. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { mergeRecord } from '../../../src/libraries/collections/merge.ts';

const compact = (value: unknown) => JSON.stringify(value);
const spaced = (value: unknown) => JSON.stringify(value, undefined, '\t');

it('gives the changed value if the schema has read everything that is stored', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.jsonValue(), (old, value) => {
      const merged = mergeRecord({ stored: ` ${spaced(old)} `, read: compact(old), changed: compact(value) });
      expect(JSON.parse(merged)).toEqual(JSON.parse(compact(value)));
    }),
  );
});

it('copies the text of a field that the schema has not read', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      const merged = mergeRecord({ stored: `{"newer":${spaced(value)},"n":1}`, read: '{"n":1}', changed: '{"n":2}' });
      expect(merged).toBe(`{"newer":${spaced(value)},"n":2}`);
    }),
  );
});

it('takes a megabyte of escapes', () => {
  const newer = compact('"\\'.repeat(250_000));
  const merged = mergeRecord({ stored: `{"newer":${newer},"n":1}`, read: '{"n":1}', changed: '{"n":2}' });
  expect(merged === `{"newer":${newer},"n":2}`).toBe(true);
});
