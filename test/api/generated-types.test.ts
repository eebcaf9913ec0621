/** Schema constructs that code generators translate into wrong types. */
import { expect, test } from 'vitest';
import { requestSchemas, schemas } from '../../src/api/schemas.ts';

test('no body property has a default, which openapi-typescript takes to mean required', () => {
  expect(JSON.stringify([schemas, requestSchemas]).match(/.{60}"default":/g)).toBeNull();
});

test('free-form objects say so, or openapi-typescript makes them empty', () => {
  expect(JSON.stringify([schemas, requestSchemas]).match(/.{20}{"type":"object"}/g)).toBeNull();
});
