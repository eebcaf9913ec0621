/** The check of a value that a job or record is made from. */
import { expect, it } from 'vitest';
import { encode } from '../../../src/libraries/common/codec.ts';

const anyJson = { '~standard': { validate: (value: unknown) => ({ value }) } };

class Money {
  readonly #cents = 5;
  get cents(): number {
    return this.#cents;
  }
}

it.each([new Money(), new URLSearchParams('a=1'), new Headers({ a: '1' }), new Set([1]), NaN])(
  'refuses %o, which JSON cannot hold',
  async (item) => {
    const refusal = { code: 'invalid_value', issues: [{ path: ['items', 0] }] };
    await expect(encode(anyJson, 'k', { items: [item] })).rejects.toMatchObject(refusal);
  },
);

it('keeps empty objects, and omits a property that is undefined', async () => {
  const { text } = await encode(anyJson, 'k', { a: {}, b: Object.create(null) as object, c: undefined });
  expect(text).toBe('{"a":{},"b":{}}');
});
