/** The conformance suite checks, on real nodes, that the precompiled validators explain errors like the others. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { requestSchemas } from '../../../../src/api/schemas.ts';

it('the bundle has a precompiled validator for every request body', () => {
  const bundle = readdirSync('dist/bundle').map((file) => readFileSync(`dist/bundle/${file}`, 'utf8'));
  const isPrecompiled = (name: string): boolean => bundle.some((text) => text.includes(`${name}: ${name}Validator`));
  expect(Object.keys(requestSchemas).filter((name) => !isPrecompiled(name))).toEqual([]);
});
