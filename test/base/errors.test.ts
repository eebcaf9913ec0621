import { expect, test } from 'vitest';
import { asError, errorMessage } from '../../src/base/errors.ts';

test('an error is passed on as it is', () => {
  const error = new RangeError('too far');
  expect(asError(error)).toBe(error);
  expect(errorMessage(error)).toBe('too far');
});

test.each([
  ['text', 'text'],
  [undefined, 'undefined'],
])('the thrown value %j becomes a message', (thrown, message) => {
  expect([errorMessage(thrown), asError(thrown)]).toEqual([message, new Error(message)]);
});
